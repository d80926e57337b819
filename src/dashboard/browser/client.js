// Progressive enhancement: the pages work without this script. It loads in <head> to set the theme before the first paint.
(() => {
  const root = document.documentElement;
  const find = (selector, within = document) => [...within.querySelectorAll(selector)];
  const resultNotice = () => find('main > .notice:first-child')[0];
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
  const intervalMs = Number(root.dataset.refresh) * 1000;
  const hasFailed = 'failed' in root.dataset;
  const idleTimeoutMs = 30 * 60_000;
  const maxBackoffMs = 60_000;
  const pollTimeoutMs = 30_000;
  let lastActivityAt = Date.now();
  let failures = 0;
  let lastAnnouncedAt = 0;
  let timer;

  function isInUse(region) {
    const selection = getSelection();
    return (
      region.contains(document.activeElement) ||
      region.matches(':active') ||
      region.querySelector('details[open], :popover-open') !== null ||
      (selection !== null && !selection.isCollapsed && selection.containsNode(region, true))
    );
  }

  function updateLiveRegions(fresh) {
    const regionsIn = page => {
      return new Map(find('[data-live]:not([data-live] *)', page).map(region => [region.dataset.live, region]));
    };
    const [shown, latest] = [regionsIn(document), regionsIn(fresh)];
    // A region that takes the old content must be part of no document, so that the content counts as removed.
    for (const region of latest.values()) document.adoptNode(region);
    const headline = name => shown.get(name)?.querySelector('.state, .button')?.textContent;
    const [state, news] = ['state', 'news'].map(headline);

    const pairs = pairsOf(shown, latest);
    const free = pairs.filter(([region]) => !isInUse(region));
    const refused = replaceWhereSafe(free);
    const held = [...pairs.filter(pair => !free.includes(pair)), ...refused];
    // The rows of the job list are regions, so those that came or went have no counterpart.
    const hasOtherRows = pairs.length < Math.max(shown.size, latest.size);
    showRefreshLink(hasOtherRows || held.some(([region, next]) => gistOf(region) !== gistOf(next)));
    // A table that can't take its new rows still updates those that it has.
    for (const [region, next] of refused) replaceWhereSafe(pairsOf(rowsIn(region), rowsIn(next)));

    if (headline('news') && headline('news') !== news) announce(headline('news'));
    if (headline('state') !== state) {
      announce(headline('state'));
      resultNotice()?.toggleAttribute('hidden', true);
    }
  }

  function pairsOf(shown, latest) {
    return [...shown].map(([key, element]) => [element, latest.get(key)]).filter(([, next]) => next);
  }

  function rowsIn(region) {
    const keyOf = row => row.closest('table').tHead.textContent + find('td.main a', row).map(targetOf).join();
    return new Map(find('tr:has(td.main a)', region).map(row => [keyOf(row), row]));
  }

  /** Returns the pairs that it has left as they were. */
  function replaceWhereSafe(pairs) {
    return tryReplacing(pairs) ? [] : pairs.filter(pair => !tryReplacing([pair]));
  }

  /** Exchanges the content of each pair, so that a second exchange restores the page. */
  function tryReplacing(pairs) {
    return tryChange(() => {
      for (const [region, other] of pairs) {
        const selected = find(':checked', region).map(box => box.value);
        const logPosition = region.querySelector('.log')?.scrollTop;
        const nodes = [...region.childNodes];
        region.replaceChildren(...other.childNodes);
        other.replaceChildren(...nodes);
        showTimes(region);
        for (const box of find('[type=checkbox]', region)) box.checked ||= selected.includes(box.value);
        region.querySelector('.log')?.scrollTo({ top: logPosition });
      }
      addCopyButtons();
      showSelection();
    });
  }

  /**
   * Makes a change, and takes it back if it could misdirect a click: it has moved a control of the row under the
   * pointer, or has put an action where another control was. The second test ignores the pointer, which may still be
   * on its way, or be a finger. Both run before the browser paints.
   *
   * @param toggle makes the change, and undoes it when it is called again
   */
  function tryChange(toggle) {
    const [before, left, top] = [visibleControls(), scrollX, scrollY];
    toggle();
    const after = visibleControls();
    const isIn = (controls, { target, box }) =>
      controls.some(other => other.target === target && Math.hypot(other.box.x - box.x, other.box.y - box.y) < 2);
    const isSafe =
      before.every(control => !control.isPointedAt || isIn(after, control)) &&
      after.every(next => !next.isAction || isIn(before, next) || !before.some(old => isMistakable(next, old)));
    if (!isSafe) {
      toggle();
      if (scrollY !== top) scrollTo(left, top);
    }
    return isSafe;
  }

  /** A dropdown beside the heading acts on the page's own item and asks first, so another label is warning enough. */
  function isMistakable(next, old) {
    const [a, b] = [next.box, old.box];
    const overlaps = a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom;
    return overlaps && next.target !== old.target && (!next.asksFirst || next.label === old.label);
  }

  const actions = '[method=post] button, .drop > summary, .pick input, td .button';

  function visibleControls() {
    return find('main :is(a, button, summary, input, textarea):not(.news *, details:not([open]) > :not(summary) *)')
      .map(element => ({ element, box: element.getBoundingClientRect() }))
      .filter(({ box }) => box.height > 0 && box.bottom > 0 && box.top < innerHeight)
      .map(({ element, box }) => ({
        box,
        label: element.textContent,
        target: targetOf(element),
        isAction: element.matches(actions),
        asksFirst: element.matches('.tools summary'),
        isPointedAt: element.matches(`${actions}, td.main a`) && isUnderPointer(element.closest('tr') ?? element),
      }));
  }

  // An element loses `:hover` when a change is tried and taken back.
  let pointer = null;
  for (const type of ['pointerover', 'pointermove']) addEventListener(type, event => (pointer = event));
  root.addEventListener('pointerleave', () => (pointer = null));

  function isUnderPointer(element) {
    const { left, right, top, bottom } = element.getBoundingClientRect();
    return pointer !== null && pointer.x >= left && pointer.x <= right && pointer.y >= top && pointer.y <= bottom;
  }

  /** What a control does, and to which item. The request id and the fields after it differ in each rendering. */
  function targetOf(control) {
    if (control.matches('input')) return control.value;
    if (control.matches('a')) {
      // A group's id changes with each new failure, so the heading of its row stands in for it.
      const heading = control.closest('tr')?.querySelector('.main')?.textContent;
      return control.getAttribute('href').replace(/\bgroup=[^&]*/, id => heading ?? id);
    }

    const owner = control.form ?? control.parentElement;
    const fields = find('[type=hidden]:has(~ [name=request])', owner);
    return JSON.stringify([control.textContent, owner.getAttribute('action'), ...fields.map(field => field.value)]);
  }

  /** What a region says and offers, apart from the times and from what this script has added. */
  function gistOf(region) {
    const copy = region.cloneNode(true);
    for (const element of find('time, .copy, [data-count]', copy)) element.remove();
    return [copy.textContent, ...find('[method=post] button', copy).map(targetOf)].join();
  }

  function showRefreshLink(isOutdated) {
    const link = find('.outdated a')[0];
    if (isOutdated && link.hidden) announce(link.textContent);
    link.hidden = !isOutdated;
  }

  function addRefreshLink() {
    const container = Object.assign(document.createElement('p'), { className: 'news outdated' });
    const link = { className: 'button', href: location.search || '?', textContent: 'Page changed · Refresh' };
    container.append(Object.assign(document.createElement('a'), link, { hidden: true }));
    find('main')[0].append(container);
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
    if (document.hidden || intervalMs === 0) return;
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
      const response = await fetch(url, {
        headers: { accept: 'text/html' },
        signal: AbortSignal.timeout(pollTimeoutMs),
      });
      if (response.redirected || response.status === 401 || response.status === 403) {
        return showPollingStatus('You are signed out. Reload the page.');
      }
      if (response.status === 404) return showPollingStatus('This item no longer exists.');
      if (!response.ok) throw new Error(String(response.status));
      // An error page has none of the regions. A URL with a fragment would only scroll.
      if (hasFailed) return location.replace(location.pathname + location.search);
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

    // Remove the action's result from the URL, so that a reload doesn't show its notice again. An error page
    // has yet to show it.
    const url = new URL(location.href);
    if (!hasFailed) url.searchParams.delete('told');
    url.searchParams.delete('opened');
    // The server may have chosen the view, and must not choose another one for an auto-refresh.
    const view = find('[data-view]')[0]?.dataset.view;
    if (view) url.searchParams.set('view', view);
    // The state also survives a reload and a link to the same URL, after which a form is a new request.
    history.replaceState(navigationType === 'back_forward' ? history.state : null, '', url);
    addRefreshLink();
    if (resultNotice() && openingClick?.title === document.title) scrollTo(0, openingClick.scrollY);
    if (openingClick !== null && navigationType === 'navigate') markControlsNear(openingClick);
  });

  // Repeated requests

  const navigationType = performance.getEntriesByType('navigation')[0]?.type;

  // Back and live updates render new request ids. A history entry keeps the first that it has sent.
  document.addEventListener('formdata', ({ formData }) => {
    if (!formData.has('request')) return;
    if (history.state?.request) formData.set('request', history.state.request);
    else history.replaceState({ request: formData.get('request') }, '');
  });

  /** Stores a click for the next page, and returns the one before it. Null if the browser blocks storage. */
  function exchangeLastClick(click) {
    try {
      const last = JSON.parse(sessionStorage.getItem(storageKey('click')));
      sessionStorage.setItem(storageKey('click'), JSON.stringify(click));
      return last;
    } catch {
      return null;
    }
  }

  const postButtons = '[method=post] button';
  const openingClick = exchangeLastClick(null);
  addEventListener('click', ({ target, detail, x, y }) => {
    // The keyboard's clicks have no count.
    if (detail === 0) return;
    exchangeLastClick({ x, y, acts: target.closest(postButtons) !== null, title: document.title, scrollY });
  });

  /**
   * The second click of a slow double click arrives on the next page, which may have Resume where Pause was. The styles
   * disable the marked controls during the `settle` animation, so a control ignores clicks only while it is dimmed.
   */
  function markControlsNear({ x, y, acts }) {
    for (const control of find(acts ? 'main :is(a, button, summary, label, input)' : postButtons)) {
      const { left, right, top, bottom } = control.getBoundingClientRect();
      const distance = Math.max(left - x, x - right, top - y, y - bottom);
      if (distance < 12 && control.checkVisibility()) control.dataset.nearClick = '';
    }
    find('main:has([data-near-click])')[0]?.classList.add('settling');
  }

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
