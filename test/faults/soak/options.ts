import { parseArgs } from 'node:util';
import { isMysql, type Driver } from '../../support/orm.ts';

const { values } = parseArgs({
  allowNegative: true,
  options: {
    kills: { type: 'string', default: '1000' },
    minutes: { type: 'string' },
    processes: { type: 'string', default: '4' },
    rate: { type: 'string', default: '0.3' },
    database: { type: 'string', default: 'postgresql' },
    sqlite: { type: 'boolean', default: false },
    broker: { type: 'string', default: 'nats' },
    from: { type: 'string', default: '1.6.0' },
    upgrade: { type: 'boolean', default: true },
    freeze: { type: 'boolean', default: true },
    silence: { type: 'boolean', default: true },
    'restart-database': { type: 'boolean', default: true },
    'restart-broker': { type: 'boolean', default: true },
    seed: { type: 'string', default: String(Date.now() % 2 ** 32) },
  },
});
const databases = ['postgresql', 'mysql', 'mariadb', 'sqlite'];
const driver = (values.sqlite ? 'sqlite' : values.database) as Driver;
if (!databases.includes(driver)) throw new Error(`Unknown database ${driver}. Use ${databases.join(', ')}.`);

const releases: Readonly<Record<string, { commit: string; hasNewFeatures: boolean; hasKafka: boolean }>> = {
  '0.2.0': { commit: 'f61a027', hasNewFeatures: false, hasKafka: false },
  '1.0.0': { commit: 'eacb75c7', hasNewFeatures: true, hasKafka: false },
  '1.1.0': { commit: '3cec6dca', hasNewFeatures: true, hasKafka: false },
  '1.2.0': { commit: '113ca467', hasNewFeatures: true, hasKafka: false },
  '1.3.0': { commit: 'ab4af04b', hasNewFeatures: true, hasKafka: false },
  '1.4.0': { commit: 'cd7b86ac', hasNewFeatures: true, hasKafka: true },
  '1.5.0': { commit: '6eaecc3c', hasNewFeatures: true, hasKafka: true },
  '1.6.0': { commit: '7817c9d6', hasNewFeatures: true, hasKafka: true },
};
if (!Object.hasOwn(releases, values.from)) {
  throw new Error(`Unknown release ${values.from}. Use ${Object.keys(releases).join(', ')}.`);
}
if (values.from === '0.2.0' && isMysql(driver)) throw new Error("Version 0.2.0 doesn't support MySQL and MariaDB.");

export const options = {
  ...values,
  /** The release that is upgraded from. */
  previous: values.upgrade ? releases[values.from]! : null,
  driver,
  kills: numberAbove(0, 'kills'),
  minutes: values.minutes === undefined ? null : numberAbove(0, 'minutes'),
  processes: numberAbove(1, 'processes'),
  rate: numberAbove(0, 'rate'),
  seed: numberAbove(-1, 'seed'),
};

function numberAbove(bound: number, name: keyof typeof values): number {
  const value = Number(values[name]);
  if (!(value > bound)) throw new Error(`\`--${name}\` must be a number above ${bound}, got ${values[name]}.`);

  return value;
}
