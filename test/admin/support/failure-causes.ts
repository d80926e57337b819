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

/** What version 1.5.0 made of `storedErrors`: each group's id, its key in the CLI, and what the id selected. */
export const groupsOfRelease = {
  jobs: [
    {
      members: 'bare closed refused2 refused1',
      key: 'e40624c4',
      id: 'WyJmYWlsZWQiLCJyYXRlcy5wdWxsIiwiMSIsImF0dGVtcHRzX2V4aGF1c3RlZCIsIjNlNjRhMmQ3NDc4MzAwNzkwMzU2Y2RlMDU0ZmEyNDUxIiwxODkzNDU2MDA0MDAwXQ',
    },
    {
      members: 'price amount',
      key: '16b2ae0b',
      id: 'WyJmYWlsZWQiLCJyYXRlcy5wdWxsIiwiMSIsImF0dGVtcHRzX2V4aGF1c3RlZCIsIjJiMTRiZTc0MDZjYWU4MzliNWE1MDBkODY1YTk0NmE3IiwxODkzNDU2MDA2MDAwXQ',
    },
    {
      members: 'crlf',
      key: '248a47b6',
      id: 'WyJmYWlsZWQiLCJyYXRlcy5wdWxsIiwiMSIsImF0dGVtcHRzX2V4aGF1c3RlZCIsIjQ0ODAzZjBjOWNmMzgzOTc5MmZkOWVmZDM3MzU5MjI5IiwxODkzNDU2MDA5MDAwXQ',
    },
    {
      members: 'twoIssues',
      key: '3f49da4d',
      id: 'WyJmYWlsZWQiLCJyYXRlcy5wdWxsIiwiMSIsImF0dGVtcHRzX2V4aGF1c3RlZCIsImRkNzZmYzg5NmE2MzU4YzZmYTk0NTFiZTExMWM0NmM1IiwxODkzNDU2MDA4MDAwXQ',
    },
    {
      members: 'oneIssue',
      key: '58ac18c7',
      id: 'WyJmYWlsZWQiLCJyYXRlcy5wdWxsIiwiMSIsImF0dGVtcHRzX2V4aGF1c3RlZCIsImM1NDA3ODcyMjQ4ZjMwMGI4YjM0NWVmZjdhMjE5MTQwIiwxODkzNDU2MDA3MDAwXQ',
    },
  ],
  messages: [
    {
      members: 'bare closed refused2 refused1',
      key: '5300ca3b',
      id: 'WyJiaWxsaW5nIiwib3JkZXIucGFpZCIsIjNlNjRhMmQ3NDc4MzAwNzkwMzU2Y2RlMDU0ZmEyNDUxIiw0MDAwXQ',
    },
    {
      members: 'price amount',
      key: '9ed616c6',
      id: 'WyJiaWxsaW5nIiwib3JkZXIucGFpZCIsIjJiMTRiZTc0MDZjYWU4MzliNWE1MDBkODY1YTk0NmE3Iiw2MDAwXQ',
    },
    {
      members: 'crlf',
      key: 'f01d3926',
      id: 'WyJiaWxsaW5nIiwib3JkZXIucGFpZCIsIjJjY2M3MTdlMWY1ZmUyMDE0NDM2Yjg3ODU5OTlmMzlhIiw5MDAwXQ',
    },
    {
      members: 'twoIssues',
      key: '88227154',
      id: 'WyJiaWxsaW5nIiwib3JkZXIucGFpZCIsImRkNzZmYzg5NmE2MzU4YzZmYTk0NTFiZTExMWM0NmM1Iiw4MDAwXQ',
    },
    {
      members: 'oneIssue',
      key: 'ce76e1e0',
      id: 'WyJiaWxsaW5nIiwib3JkZXIucGFpZCIsImM1NDA3ODcyMjQ4ZjMwMGI4YjM0NWVmZjdhMjE5MTQwIiw3MDAwXQ',
    },
  ],
};
