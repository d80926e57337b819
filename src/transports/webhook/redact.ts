/**
 * The shortest part of a URL or header that is redacted. Shorter ones would blank out ordinary words and numbers of a
 * response.
 */
const minLength = 4;

/**
 * Creates a function that removes a request's possible credentials from a text. Receivers quote requests in their error
 * pages, and many services keep their token in the path or query.
 */
export function redactorOf(url: URL, values: readonly string[]): (text: string) => string {
  const query = url.search.slice(1).split('&');
  const ofUrl = [...url.pathname.split('/'), ...query.map(pair => pair.slice(pair.indexOf('=') + 1))];
  const parts = [
    ...ofUrl,
    ...url.searchParams.values(),
    ...values,
    ...values.flatMap(value => value.split(/[\s;,=]+/)),
  ];
  const credentials = [...parts.filter(({ length }) => length >= minLength), url.username, url.password]
    .flatMap(part => [part, decoded(part).toString()])
    .flatMap(part => [part, encodeURIComponent(part), part.replaceAll('/', '\\/')])
    .filter(part => part !== '');
  const longestFirst = [...new Set(credentials)].sort((a, b) => b.length - a.length);

  // No regular expression: one with a very long value throws an error that quotes all credentials.
  return text =>
    longestFirst.reduce((pieces, part) => pieces.flatMap(piece => piece.split(part)), [text]).join('[redacted]');
}

/** The bytes of a percent-encoded string. Unlike `decodeURIComponent`, it accepts a stray `%`. */
export function decoded(text: string): Buffer {
  const parts = text.split(/%([0-9a-f]{2})/i);
  return Buffer.concat(parts.map((part, index) => Buffer.from(part, index % 2 === 1 ? 'hex' : 'utf8')));
}
