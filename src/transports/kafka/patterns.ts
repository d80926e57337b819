// librdkafka matches a subscription's patterns as POSIX expressions, which may match a prefix of a topic's name. With
// `group.protocol: 'consumer'`, the broker matches them with RE2, against the whole name.

/** The characters of topic names. The hyphen is last, where a bracket expression takes it literally. */
const alphabet = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-'.split('');
/** A bracket expression, an escape, or the start of a group that doesn't capture. */
const tokens = /\[\^?(?:\[:\w+:\]|\\.|[^\]])+\]|\\(?:x[\da-fA-F]{2}|u[\da-fA-F]{4}|.)|\(\?:/g;
const escapeOfJavaScript = /^\\([dDwWsS]|[xu].+)$/;
/** Such as RE2's `\pL` or glibc's `\<`, which JavaScript reads as plain characters. */
const escapeOfOthers = /\\(?![dDwWsSbB]|x[\da-fA-F]{2}|u[\da-fA-F]{4})[a-zA-Z<>`']/;
const posixClasses = new Map(
  Object.entries({
    alnum: 'a-zA-Z\\d',
    alpha: 'a-zA-Z',
    digit: '\\d',
    lower: 'a-z',
    upper: 'A-Z',
    xdigit: 'a-fA-F\\d',
    word: '\\w',
    punct: '._\\-',
    graph: '\\S',
    print: '\\S',
  }),
);

export function isPattern(topic: string): boolean {
  return topic.startsWith('^');
}

/** Rewrites what POSIX lacks, such as `\d`, in a form that JavaScript, POSIX and RE2 all read alike. */
export function portable(pattern: string): string {
  return pattern.replace(tokens, token => {
    if (token === '(?:') return '(';

    const needsRewriting = token.startsWith('[') ? token.includes('\\') : escapeOfJavaScript.test(token);
    const regExp = needsRewriting ? regExpOf(token) : null;
    return regExp === null ? token : oneOf(alphabet.filter(each => regExp.test(each)).join(''));
  });
}

/** On Windows, librdkafka uses its own engine, which allows only 16 bracket expressions of 31 ranges each. */
function oneOf(characters: string): string {
  if (/^[\w-]$/.test(characters)) return characters;

  const follows = (index: number) => characters.charCodeAt(index) - characters.charCodeAt(index - 1) === 1;
  const withRanges = characters.replace(/./g, (each, index: number) =>
    follows(index) && follows(index + 1) ? '~' : each,
  );

  // No topic's name has a slash.
  return `[${withRanges.replace(/~+/g, '-') || '/'}]`;
}

/** Tests whether a subscription gets a topic by one of its patterns, as far as JavaScript can read them. */
export function patternMatcherOf(subscribed: readonly string[], needsWholeName: boolean): (topic: string) => boolean {
  const regExps = subscribed
    .filter(isPattern)
    .flatMap(pattern => regExpOf(pattern) ?? [])
    .map(regExp => (needsWholeName ? new RegExp(`^(?:${regExp.source})$`) : regExp));

  return topic => regExps.some(regExp => regExp.test(topic));
}

/**
 * Returns a warning for each pattern that gets no topic, or misses one that it seems meant for.
 *
 * @param subscribed the names and patterns of a subscription
 * @param existing the names of the cluster's topics
 */
export function patternWarnings(
  subscribed: readonly string[],
  existing: readonly string[],
  needsWholeName: boolean,
): string[] {
  const patterns = subscribed.filter(isPattern).flatMap(pattern => {
    const regExp = regExpOf(pattern);
    return regExp === null ? [] : { pattern, regExp };
  });
  const matchesPattern = patternMatcherOf(subscribed, needsWholeName);
  const isRead = (topic: string) => subscribed.includes(topic) || matchesPattern(topic);

  return patterns.flatMap(({ pattern, regExp }) => {
    const matching = existing.filter(topic => regExp.test(topic));
    if (matching.length === 0) return `The pattern "${pattern}" matches no topic that this user may describe.`;

    const missed = matching.find(topic => !isRead(topic));
    return missed === undefined
      ? []
      : `The pattern "${pattern}" doesn't get the topic "${missed}", because with \`group.protocol: 'consumer'\` it ` +
          'must match the whole name. End it with `.*` to read that topic, or with `$` to leave it out.';
  });
}

/** Returns null if JavaScript can't tell what the expression means to Kafka. */
function regExpOf(expression: string): RegExp | null {
  const source = expression.replace(/\[:(\w+):\]/g, (text, name: string) => posixClasses.get(name) ?? text);
  try {
    return escapeOfOthers.test(source) || /\[[:.=].+[:.=]\]\]/.test(source) ? null : new RegExp(source);
  } catch {
    return null;
  }
}
