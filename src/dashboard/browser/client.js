// Progressive enhancement: the pages work without this script. It loads in <head> to set the theme before the first paint.
(() => {
  const root = document.documentElement;
  const find = (selector, within = document) => [...within.querySelectorAll(selector)];
  const choices = {
    theme: { label: 'Theme', auto: 'System', light: 'Light', dark: 'Dark' },
    times: { label: 'Time zone', local: 'Local', utc: 'UTC' },
    keys: { label: 'Search shortcut (/)', on: 'On', off: 'Off' },
  };
  const storageKey = name => `mikro-orm-jobs.${name}`;
  // Reading localStorage throws if the browser blocks storage.
  const setting = name => {
    try {
      return localStorage.getItem(storageKey(name)) ?? Object.keys(choices[name])[1];
    } catch {
      return Object.keys(choices[name])[1];
    }
  };
  const applyTheme = () => (root.dataset.theme = setting('theme'));
  applyTheme();

  // Times

  const twoDigits = number => String(number).padStart(2, '0');
  function showTimes(within) {
    const isLocal = setting('times') === 'local';
    for (const element of find('time', within)) {
      const at = new Date(element.dateTime);
      const [day, clock] = isLocal
        ? [
            `${at.getFullYear()}-${twoDigits(at.getMonth() + 1)}-${twoDigits(at.getDate())}`,
            `${twoDigits(at.getHours())}:${twoDigits(at.getMinutes())}:${twoDigits(at.getSeconds())}`,
          ]
        : [at.toISOString().slice(0, 10), at.toISOString().slice(11, 19)];
      element.title = `${at.toLocaleString()} · ${at.toISOString()}`;
      const shown = element.dataset.form === 'minute' ? clock.slice(0, 5) : clock;
      if (/clock|minute/.test(element.dataset.form)) element.textContent = isLocal ? shown : `${shown} UTC`;
      if (!element.dataset.form) element.textContent = `${day} ${clock}${isLocal ? '' : ' UTC'}`;
    }
  }

  // Auto-refresh

  const openedAt = new Date().toISOString();
  const idleTimeoutMs = 30 * 60_000;
  const maxBackoffMs = 60_000;
  let lastActivityAt = Date.now();
  let failures = 0;
  let lastAnnouncedAt = 0;
  let timer;

  function isInUse(region) {
    const selection = getSelection();
    return (
      region.contains(document.activeElement) ||
      region.querySelector('details[open], :popover-open') !== null ||
      (selection !== null && !selection.isCollapsed && selection.containsNode(region, true))
    );
  }

  function updateLiveRegions(fresh) {
    const regions = new Map(find('[data-live]', fresh).map(region => [region.dataset.live, region]));
    for (const region of find('[data-live]')) {
      const next = regions.get(region.dataset.live);
      // A region inside another one has been replaced with it.
      if (next === undefined || !region.isConnected || isInUse(region)) continue;

      const before = region.querySelector('.state, .button')?.textContent;
      const selected = find(':checked', region).map(box => box.value);
      showTimes(next);
      for (const box of find('[type=checkbox]', next)) box.checked ||= selected.includes(box.value);
      const logPosition = region.querySelector('.log')?.scrollTop;
      region.replaceChildren(...next.childNodes);
      region.querySelector('.log')?.scrollTo({ top: logPosition });
      const after = region.querySelector('.state, .button')?.textContent;
      // The job's state has changed, so the notice of the last action is outdated.
      if (region.dataset.live === 'state' && after !== before) find('main > .notice')[0]?.remove();
      if (['state', 'news'].includes(region.dataset.live) && after && after !== before) announce(after);
    }
    addCopyButtons();
    showSelection();
    if (find('[data-live^="job "]').some(row => !regions.has(row.dataset.live))) showListChangedLink();
  }

  /** Rows that have left the list stay until the user refreshes, so that the rows being read don't shift. */
  function showListChangedLink() {
    const news = find('[data-live=news]')[0];
    if (!news || news.querySelector('a')) return;
    const link = Object.assign(document.createElement('a'), { className: 'button', href: location.href });
    link.textContent = 'List changed · Refresh';
    news.append(link);
  }

  function announce(text) {
    if (Date.now() - lastAnnouncedAt < 10_000) return;
    lastAnnouncedAt = Date.now();
    find('[data-announce]')[0].textContent = text;
  }

  function showPollingStatus(text, button) {
    const status = find('[data-polling]')[0];
    status.replaceChildren(text, ...(button ? [button] : []));
  }

  async function poll() {
    if (document.hidden) return;
    if (Date.now() - lastActivityAt > idleTimeoutMs) {
      const button = Object.assign(document.createElement('button'), {
        className: 'button quiet',
        textContent: 'Resume',
      });
      return showPollingStatus('Updates paused ', button);
    }

    const url = new URL(location.href);
    url.searchParams.set('opened', openedAt);
    try {
      const response = await fetch(url, { headers: { accept: 'text/html' } });
      if (response.redirected || response.status === 401 || response.status === 403) {
        return showPollingStatus('You are signed out. Reload the page.');
      }
      if (response.status === 404) return showPollingStatus('This item no longer exists.');
      if (!response.ok) throw new Error(String(response.status));
      updateLiveRegions(new DOMParser().parseFromString(await response.text(), 'text/html'));
      failures = 0;
      showPollingStatus('');
    } catch {
      failures++;
      showPollingStatus('Connection lost, retrying');
    }
    schedulePoll();
  }

  function schedulePoll() {
    clearTimeout(timer);
    const intervalMs = Number(root.dataset.refresh) * 1000;
    if (intervalMs > 0) timer = setTimeout(poll, Math.min(maxBackoffMs, intervalMs * 2 ** failures));
  }

  // Controls

  function addCopyButtons() {
    if (!navigator.clipboard) return;
    for (const container of find('[data-copy]:not(:has(.copy))')) {
      const label = container.matches('h1') ? 'Copy ID' : 'Copy';
      const button = Object.assign(document.createElement('button'), {
        type: 'button',
        className: 'copy',
        textContent: label,
      });
      button.addEventListener('click', async () => {
        const texts = find('[data-text]', container).map(element => element.textContent);
        await navigator.clipboard.writeText(texts.join('\n'));
        button.textContent = 'Copied';
        setTimeout(() => (button.textContent = label), 1500);
      });
      (container.querySelector('h1, h2') ?? container).append(button);
    }
  }

  function addSettings() {
    const settings = document.createElement('details');
    settings.append(Object.assign(document.createElement('summary'), { textContent: 'Settings' }));
    find('[data-settings]')[0]?.append(settings);
    for (const [name, { label, ...options }] of Object.entries(choices)) {
      const select = document.createElement('select');
      select.append(...Object.entries(options).map(([value, text]) => new Option(text, value)));
      select.value = setting(name);
      select.addEventListener('change', () => {
        localStorage.setItem(storageKey(name), select.value);
        applyTheme();
        showTimes(document);
      });
      const field = document.createElement('label');
      field.append(label, select);
      settings.append(field);
    }
  }

  const rowBoxes = () => find('.selection td.pick input');

  /** A live update may replace the whole table, and with it the checkbox in its header and the count. */
  function showSelection() {
    const head = find('.selection th.pick')[0];
    if (!head) return;
    const all =
      head.querySelector('input') ??
      head.appendChild(
        Object.assign(document.createElement('input'), { type: 'checkbox', ariaLabel: 'Select all on this page' }),
      );
    const count = rowBoxes().filter(box => box.checked).length;
    all.checked = count > 0 && count === rowBoxes().length;
    for (const label of find('[data-count]')) label.textContent = `${count} selected:`;
  }

  document.addEventListener('change', ({ target }) => {
    if (target.matches('.selection th.pick input')) rowBoxes().forEach(box => (box.checked = target.checked));
    if (target.matches('.selection .pick input')) showSelection();
  });

  document.addEventListener('DOMContentLoaded', () => {
    showTimes(document);
    addSettings();
    addCopyButtons();
    showSelection();
    schedulePoll();

    // Remove the action's result from the URL, so that a reload doesn't show its notice again.
    const url = new URL(location.href);
    for (const name of ['told', 'n', 'left', 'opened']) url.searchParams.delete(name);
    // The server may have chosen the view, and must not choose another one for an auto-refresh.
    const view = find('[data-view]')[0]?.dataset.view;
    if (view) url.searchParams.set('view', view);
    history.replaceState(null, '', url);
  });

  document.addEventListener('submit', ({ target }) => {
    if (target.method !== 'get') return;
    const zone = setting('times') === 'local' ? Intl.DateTimeFormat().resolvedOptions().timeZone : 'UTC';
    for (const field of find('[name=zone]', target)) field.value = zone ?? 'unknown';
    // Disabled fields aren't submitted, which keeps empty parameters out of the URL.
    for (const field of find('input, select', target)) field.disabled = field.value === '';
    setTimeout(() => find(':disabled', target).forEach(field => (field.disabled = false)));
  });

  document.addEventListener('keydown', event => {
    const isTyping = event.target.matches('input, textarea, select');
    if (event.key === '/' && !isTyping && !event.ctrlKey && !event.metaKey && setting('keys') === 'on') {
      event.preventDefault();
      find('[type=search]')[0]?.focus();
    }
    if (event.key === 'Escape') {
      const open = event.target.closest('.drop[open]') ?? find('.drop[open]')[0];
      open?.removeAttribute('open');
      open?.querySelector('summary').focus();
    }
  });

  document.addEventListener('click', ({ target }) => {
    for (const dropdown of find('.drop[open]')) if (!dropdown.contains(target)) dropdown.open = false;
  });

  for (const type of ['pointermove', 'click', 'keydown', 'scroll', 'visibilitychange']) {
    document.addEventListener(
      type,
      () => {
        const wasPaused = Date.now() - lastActivityAt > idleTimeoutMs;
        lastActivityAt = Date.now();
        if ((wasPaused || type === 'visibilitychange') && !document.hidden) void poll();
      },
      { passive: true },
    );
  }
})();
