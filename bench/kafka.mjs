// Installs Apache Kafka and its client, and measures the cells that need them. It takes the options of main.mjs.
//   npm run bench -- kafka [--only kafka-idle] [--write]
import { installKafkaBroker, installKafkaClient } from '../scripts/install-kafka.ts';
import { kafkaCells } from './cells/kafka.mjs';

if (!process.argv.includes('--report')) {
  installKafkaBroker();
  installKafkaClient({ optimized: true });
}
// A later `--only` overrides this one.
process.argv.splice(2, 0, '--only', Object.keys(kafkaCells).join());
await import('./main.mjs');
