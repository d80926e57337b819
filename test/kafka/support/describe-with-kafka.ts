import { installKafkaBroker, installKafkaClient } from '../../../scripts/install-kafka.ts';
import { folderOf } from '../../brokers/support/server-process.ts';
import { describeWith } from '../../support/describe-with.ts';

/** `describe` for tests that need Apache Kafka or Confluent's client. It installs them first, which a hook's timeout may not allow. */
export function describeWithKafka(title: string, define: () => void): void {
  const hasJava = folderOf('java') !== null && folderOf('mvn') !== null;
  if (hasJava) {
    installKafkaBroker();
    installKafkaClient();
  }

  describeWith('maven', hasJava)(title, define);
}
