import { parseArgs } from 'node:util';
import type { Driver } from '../../support/orm.ts';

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

export const options = {
  ...values,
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
