type Times = Readonly<Record<'cron' | 'timeZone', string>>;

/** Says how a valid schedule is read where its author probably meant other times. Empty for most schedules. */
export function scheduleAmbiguities({ cron, timeZone }: Times): Array<{ option: keyof Times; reading: string }> {
  return [
    { option: 'cron' as const, reading: cronAmbiguity(cron.trim().split(/\s+/)) },
    { option: 'timeZone' as const, reading: zoneAmbiguity(timeZone) },
  ].flatMap(({ option, reading }) => (reading === null ? [] : { option, reading }));
}

const fieldNames = ['second', 'minute', 'hour', 'day of month', 'month', 'day of week'];
const eventBridgeAdvice =
  'Six fields begin with seconds. For an EventBridge expression, remove the last field (the year), and write weekdays as names.';

function cronAmbiguity(fields: readonly string[]): string | null {
  const names = fieldNames.slice(-fields.length);
  const isMisplaced = (field: string, index: number) => field.includes('?') && !names[index]?.startsWith('day');

  if (fields.some(isMisplaced)) {
    const reading = fields.map((field, index) => `${names[index]} ${field.replaceAll('?', '*')}`).join(', ');
    const advice = isEventBridge(fields) ? eventBridgeAdvice : 'Write `*` if you mean every value.';
    return `'${fields.join(' ')}' has a \`?\` outside the day fields, and is read as ${reading}. ${advice}`;
  }
  // Quartz requires this `?` beside a weekday, and has no weekday 0.
  if (fields.length === 6 && fields[3] === '?' && /^[1-7]/.test(fields[5]!) && fields[5] !== '1-7') {
    return `'${fields.join(' ')}' is read with 1 as Monday, whereas Quartz has 1 as Sunday. Write weekdays as names, such as MON.`;
  }

  return null;
}

/** EventBridge's six fields run from minutes to years, and one of its two day fields is always `?`. */
function isEventBridge(fields: readonly string[]): boolean {
  return fields.length === 6 && (fields[2] === '?' || fields[4] === '?');
}

/** The IANA names with three letters, except EST and MST, which people also use for zones with daylight saving time. */
const clearAbbreviation = /^(UTC|UCT|GMT|CET|EET|MET|WET|HST|PRC|ROC|ROK)$/i;

function zoneAmbiguity(timeZone: string): string | null {
  const reading = zoneReading(timeZone);
  const advice = "Use the IANA name of a place, such as 'Europe/London', or a fixed offset, such as '-05:00'.";

  return reading === null ? null : `The time zone '${timeZone}' is read as ${reading}. ${advice}`;
}

function zoneReading(timeZone: string): string | null {
  const [, sign, hours] = /^Etc\/GMT([+-])([1-9]\d?)$/i.exec(timeZone) ?? [];
  if (sign !== undefined) {
    return `UTC${sign === '+' ? '-' : '+'}${hours}, because these names have the opposite sign`;
  }
  if (/^[EM]ST$/i.test(timeZone)) {
    return `UTC-${/^E/i.test(timeZone) ? 5 : 7} all year, without daylight saving time`;
  }
  if (!/^[a-z]{3}$/i.test(timeZone) || clearAbbreviation.test(timeZone)) {
    return null;
  }

  try {
    return new Intl.DateTimeFormat('en', { timeZone }).resolvedOptions().timeZone;
  } catch {
    // A stored zone may be unknown to this process, and must not fail a list of schedules.
    return null;
  }
}

/** The start of a month or weekday with more letters. `SUNL` is the last Sunday. */
const longName =
  /\b(?:(?:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)|(?:mon|tue|wed|thu|fri|sat|sun)(?!l\b))[a-z]+/i;

const cronMistakes: ReadonlyArray<readonly [RegExp, advice: string]> = [
  [/^cron\(/i, `Remove \`cron(…)\`. ${eventBridgeAdvice}`],
  [/^["'“‘]/, 'Remove the quotes from the value.'],
  [/^(CRON_)?TZ=/, 'Pass the time zone as `timeZone`.'],
  [/,\s|\s,|\s[-/]\s/, 'Spaces separate the fields, so a list, range or step must have none.'],
  [/[\u2010-\u2015\u2212]/, 'Write a range with a hyphen (-), not a dash.'],
  [/\b(mo|tu|we|th|fr|sa|su)\b/i, "Write months and weekdays with three letters, such as 'MON'."],
  [/^(\S+\s+){6}(\*|\d{4}\S*)$/, 'There is no field for the year: remove the last field, and write weekdays as names.'],
];

/** Names the fix for an invalid cron expression, if it has a common mistake. */
export function cronAdvice(cron: string): string | undefined {
  const text = cron.slice(0, 255).trim();
  const fields = text.split(/\s+/);
  const [name] = longName.exec(text) ?? [];
  const [, advice] = cronMistakes.find(([pattern]) => pattern.test(text)) ?? [];

  if (advice === undefined && name !== undefined && [5, 6].includes(fields.length)) {
    return `Write months and weekdays with three letters: '${name.slice(0, 3).toUpperCase()}' for '${name}'.`;
  }
  return advice ?? (isEventBridge(fields) ? eventBridgeAdvice : undefined);
}
