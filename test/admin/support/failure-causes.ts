const trace = '\n    at async handler (/app/src/rates.ts:12:5)'.repeat(20);
const fetchFailed = `TypeError: fetch failed${trace}`;
const invalid = (field: string) => {
  const issue = {
    code: 'invalid_value',
    values: [...'abcdefghijklmnopqrstuvwxyz'],
    path: [field],
    message: 'Invalid input',
  };
  return `ZodError: ${JSON.stringify([issue], null, 2)}${trace}`;
};
const unfit = 'PayloadInvalidError: The stored payload does not fit the schema:';

/** Stored errors by the id of their job or message, oldest first. Each cause and issue lies beyond the compared prefix. */
export const storedErrors = {
  refused1: `${fetchFailed}\ncaused by: Error: connect ECONNREFUSED 10.0.0.7:80${trace}`,
  refused2: `${fetchFailed}\ncaused by: Error: connect ECONNREFUSED 10.0.0.8:443${trace}`,
  closed: `${fetchFailed}\ncaused by: SocketError: other side closed${trace}`,
  bare: fetchFailed,
  amount: invalid('amount'),
  price: invalid('price'),
  oneIssue: `${unfit} amount: Required${trace}`,
  twoIssues: `${unfit} amount: Required; price: Required${trace}`,
  crlf: `${'x'.repeat(299)}\r\nsecond line`,
};

/** The groups of `storedErrors`, each with its members, newest first. */
export const groupsByCause = {
  'TypeError: fetch failed; caused by: Error: connect ECONNREFUSED …': 'refused2 refused1',
  'TypeError: fetch failed; caused by: SocketError: other side closed': 'closed',
  'TypeError: fetch failed': 'bare',
  'ZodError: amount: Invalid input': 'amount',
  'ZodError: price: Invalid input': 'price',
  [`${unfit} amount: Required`]: 'twoIssues oneIssue',
  ['x'.repeat(299)]: 'crlf',
};
