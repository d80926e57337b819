import type { Span } from './quoted-values.ts';

/** JSON may escape the slashes, once for each time that it was quoted. */
const afterScheme = /:\\*\/\\*\//g;
/** A user name may be empty or an email address. `[` starts an IPv6 address instead, and `<` or `>` is markup. */
const userAndColon = /^[^\s:/?#"<>[]*:/;
/** A quote alone may belong to the password, so it only ends a URL where JSON continues after it. */
const endOfUrl = /\s|"(?:[,:]\\*["{[]|[}\]])|$/;
/** A port, or what a faulty configuration leaves in its place. In a group's pattern, it is an ellipsis. */
const port = /^(?:\d{1,5}|…|undefined|null|NaN|\$?\{\w+\})(?:$|[.,:;)\]}|…])/;
const endOfHosts = /[/?"'`\\<>]|[;,&]\w+=|$/;
/** An `@` before an unmistakable host and its path or parameters. Any later `@` belongs to those. */
const beforeHost = /@(?:(?:localhost|[\w-]+[.:][\w.:,-]+)\\*\/|[\w.:,/-]+[?;]\w+=)/;
const passphrase = /^[^\s/@"]+(?: [^\s/@"]+){1,5}(?=@)/;
/** The library cuts no text before this offset. */
const minCutOffset = 180;

/**
 * Finds the password of each `scheme://user:password@host`, in linear time. `new URL()` can't: it rejects several hosts
 * and an unescaped `/` or `#`, and an invalid URL is the likeliest to be quoted in an error.
 *
 * @param mayBeCut whether to include a password whose `@` was lost when the text was shortened
 */
export function urlPasswords(text: string, mayBeCut = false): Span[] {
  const urls = [...text.matchAll(afterScheme)];

  return urls.flatMap(({ 0: slashes, index }, ordinal) => {
    const scheme = text.slice(Math.max(index - 5, 0), index);
    const start = index + slashes.length;
    const end = urls[ordinal + 1]?.index ?? text.length;

    return passwordAfterUser(text, { start, end }, scheme, mayBeCut) ?? [];
  });
}

/** @param url the text between the slashes of this URL and those of the next */
function passwordAfterUser(text: string, url: Span, scheme: string, mayBeCut: boolean): Span | null {
  const user = userAndColon.exec(text.slice(url.start, url.end))?.[0];
  if (user === undefined || /file$/i.test(scheme)) {
    return null;
  }

  const start = url.start + user.length;
  const rest = text.slice(start, url.end);
  const word = rest.slice(0, rest.search(endOfUrl));
  if (user !== ':' && startsWithPort(word, scheme)) {
    return null;
  }

  const isCut = mayBeCut && isCutAt(text, start + word.length);
  const length = passwordLength(word, isCut) ?? passphrase.exec(rest)?.[0].length ?? 0;
  return length > 0 ? { start, end: start + length } : null;
}

/** Only web addresses have fragments, so `2024#x` is a password in any other URL. */
function startsWithPort(word: string, scheme: string): boolean {
  const address = /https?$/i.test(scheme) ? word.split('#', 1)[0]! : word;
  const hosts = address.slice(0, address.search(endOfHosts));

  return port.test(hosts) && !hosts.includes('@');
}

/** Stack frames may follow a cut line. */
function isCutAt(text: string, index: number): boolean {
  const endsLine = (text[index] ?? '\n') === '\n';
  return text[index - 1] === '…' || text.startsWith(' … ', index) || (endsLine && index >= minCutOffset);
}

/** Before a cut, the last `@` may be the password's own, unless a domain, a port or a path follows it. */
function passwordLength(word: string, isCut: boolean): number | undefined {
  const at = beforeHost.exec(word)?.index ?? word.lastIndexOf('@');
  if (isCut && (at < 0 || !/^@(?:localhost|[\w-]+(?:\.\w|:\d|\/))/.test(word.slice(at)))) {
    return word.length;
  }

  return at < 0 ? undefined : at;
}

/** Finds what may be the end of a password whose URL began in the middle that a shortened text has lost. */
export function urlPasswordEnds(text: string): Span[] {
  return [...text.matchAll(/(?<= … )\S+(?=@)/g)]
    .filter(({ index }) => index >= minCutOffset)
    .map(({ 0: found, index }) => ({ start: index, end: index + found.length }));
}
