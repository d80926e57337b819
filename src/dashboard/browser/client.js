// Improves pages that work without it. It stands in the head, so that the colours are right before anything is drawn.
(() => {
  const root = document.documentElement;
  const find = (selector, within = document) => [...within.querySelectorAll(selector)];
  const choices = {
    theme: { label: 'Theme', auto: 'System', light: 'Light', dark: 'Dark' },
    times: { label: 'Time zone', local: 'Local', utc: 'UTC' },
    keys: { label: 'Search shortcut (/)', on: 'On', off: 'Off' },
  };
  const stored = name => `mikro-orm-jobs.${name}`;
  // Some browsers refuse to keep anything.
  const setting = name => {
    try {
      return localStorage.getItem(stored(name)) ?? Object.keys(choices[name])[1];
    } catch {
      return Object.keys(choices[name])[1];
    }
  };
  const applyTheme = () => (root.dataset.theme = setting('theme'));
  applyTheme();

  // Times

  const two = number => String(number).padStart(2, '0');
  function showTimes(within) {
    const isLocal = setting('times') === 'local';
    for (const element of find('time', within)) {
      const at = new Date(element.dateTime);
      const [day, clock] = isLocal
        ? [
            `${at.getFullYear()}-${two(at.getMonth() + 1)}-${two(at.getDate())}`,
            `${two(at.getHours())}:${two(at.getMinutes())}:${two(at.getSeconds())}`,
          ]
        : [at.toISOString().slice(0, 10), at.toISOString().slice(11, 19)];
      element.title = `${at.toLocaleString()} · ${at.toISOString()}`;
      const shown = element.dataset.form === 'minute' ? clock.slice(0, 5) : clock;
      if (/clock|minute/.test(element.dataset.form)) element.textContent = isLocal ? shown : `${shown} UTC`;
      if (!element.dataset.form) element.textContent = `${day} ${clock}${isLocal ? '' : ' UTC'}`;
    }
  }

  // What is new

  const openedAt = new Date().toISOString();
  const pause = 30 * 60_000;
  const longest = 60_000;
  let lastMove = Date.now();
  let failures = 0;
  let lastSaid = 0;
  let timer;

  function isBusy(part) {
    const selection = getSelection();
    return (
      part.contains(document.activeElement) ||
      part.querySelector('details[open], :popover-open') !== null ||
      (selection !== null && !selection.isCollapsed && selection.containsNode(part, true))
    );
  }

  function renew(fresh) {
    const parts = new Map(find('[data-live]', fresh).map(part => [part.dataset.live, part]));
    for (const part of find('[data-live]')) {
      const next = parts.get(part.dataset.live);
      if (next === undefined || isBusy(part)) continue;

      const before = part.querySelector('.state, .button')?.textContent;
      const ticked = find(':checked', part).map(box => box.value);
      showTimes(next);
      for (const box of find('[type=checkbox]', next)) box.checked ||= ticked.includes(box.value);
      part.replaceChildren(...next.childNodes);
      const after = part.querySelector('.state, .button')?.textContent;
      // What an action answered is no longer how things are.
      if (part.dataset.live === 'state' && after !== before) find('main > .notice')[0]?.remove();
      if (['state', 'news'].includes(part.dataset.live) && after && after !== before) say(after);
    }
    addCopyButtons();
    if (find('[data-live^="job "]').some(row => !parts.has(row.dataset.live))) tellOfMoves();
  }

  /** Rows that are in this list no more stay until the reader wants to see the new one. */
  function tellOfMoves() {
    const news = find('[data-live=news]')[0];
    if (!news || news.querySelector('a')) return;
    const link = Object.assign(document.createElement('a'), { className: 'button', href: location.href });
    link.textContent = 'List changed · Refresh';
    news.append(link);
  }

  function say(text) {
    if (Date.now() - lastSaid < 10_000) return;
    lastSaid = Date.now();
    find('[data-announce]')[0].textContent = text;
  }

  function tell(text, button) {
    const place = find('[data-polling]')[0];
    place.replaceChildren(text, ...(button ? [button] : []));
  }

  async function look() {
    if (document.hidden) return;
    if (Date.now() - lastMove > pause) {
      const button = Object.assign(document.createElement('button'), {
        className: 'button quiet',
        textContent: 'Resume',
      });
      return tell('Updates paused ', button);
    }

    const address = new URL(location.href);
    address.searchParams.set('since', openedAt);
    try {
      const response = await fetch(address, { headers: { accept: 'text/html' } });
      if (response.redirected || response.status === 401 || response.status === 403) {
        return tell('You are signed out. Reload the page.');
      }
      if (response.status === 404) return tell('This item no longer exists.');
      if (!response.ok) throw new Error(String(response.status));
      renew(new DOMParser().parseFromString(await response.text(), 'text/html'));
      failures = 0;
      tell('');
    } catch {
      failures++;
      tell('Connection lost, retrying');
    }
    plan();
  }

  function plan() {
    clearTimeout(timer);
    const every = Number(root.dataset.refresh) * 1000;
    if (every > 0) timer = setTimeout(look, Math.min(longest, every * 2 ** failures));
  }

  // The page

  function addCopyButtons() {
    if (!navigator.clipboard) return;
    for (const place of find('[data-copy]:not(:has(.copy))')) {
      const button = Object.assign(document.createElement('button'), {
        type: 'button',
        className: 'copy',
        textContent: 'Copy',
      });
      button.addEventListener('click', async () => {
        const texts = find('[data-text]', place).map(part => part.textContent);
        await navigator.clipboard.writeText(texts.join('\n'));
        button.textContent = 'Copied';
        setTimeout(() => (button.textContent = 'Copy'), 1500);
      });
      (place.querySelector('h1, h2') ?? place).append(button);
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
        localStorage.setItem(stored(name), select.value);
        applyTheme();
        showTimes(document);
      });
      const field = document.createElement('label');
      field.append(label, select);
      settings.append(field);
    }
  }

  function addSelectAll() {
    const head = find('.selection th.pick')[0];
    if (!head) return;
    const all = Object.assign(document.createElement('input'), {
      type: 'checkbox',
      ariaLabel: 'Select all on this page',
    });
    head.append(all);
    const boxes = () => find('.selection td.pick input');
    all.addEventListener('change', () => boxes().forEach(box => (box.checked = all.checked)));
    find('.selection')[0].addEventListener('change', () => {
      const count = boxes().filter(box => box.checked).length;
      all.checked = count === boxes().length;
      find('[data-count]')[0].textContent = `${count} selected:`;
    });
  }

  document.addEventListener('DOMContentLoaded', () => {
    showTimes(document);
    addSettings();
    addCopyButtons();
    addSelectAll();
    plan();

    // What was done is told once.
    const address = new URL(location.href);
    for (const name of ['told', 'n', 'left']) address.searchParams.delete(name);
    history.replaceState(null, '', address);
  });

  document.addEventListener('submit', ({ target }) => {
    if (target.method !== 'get') return;
    // An address without empty fields is easier to send to somebody.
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
    for (const drop of find('.drop[open]')) if (!drop.contains(target)) drop.open = false;
  });

  for (const move of ['pointermove', 'click', 'keydown', 'scroll', 'visibilitychange']) {
    document.addEventListener(
      move,
      () => {
        const wasPaused = Date.now() - lastMove > pause;
        lastMove = Date.now();
        if ((wasPaused || move === 'visibilitychange') && !document.hidden) void look();
      },
      { passive: true },
    );
  }
})();
