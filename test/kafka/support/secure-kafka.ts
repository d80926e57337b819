import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import kafkajs, { type AclEntry } from 'kafkajs';
import { freePorts } from '../../brokers/support/server-process.ts';
import { until } from '../../support/until.ts';
import { KafkaPeer } from './kafka-peer.ts';
import { KafkaCluster } from './kafka-server.ts';

/** A part of every password. */
export const secret = 'hunter2';

export type Right = readonly [operation: 'READ' | 'WRITE' | 'DESCRIBE', type: 'TOPIC' | 'GROUP', name: string];

const protocols = { TLS: 'SSL', MTLS: 'SSL', SASL: 'SASL_SSL' };
type Listener = keyof typeof protocols;

/** One Kafka node with TLS, client certificates, SCRAM, OAUTHBEARER and ACLs. The user `admin` may do everything. */
export class SecureKafka {
  readonly peer: KafkaPeer;
  readonly #cluster: KafkaCluster;
  readonly #ports: Record<Listener, number>;
  readonly #folder: string;

  private constructor(cluster: KafkaCluster, peer: KafkaPeer, ports: Record<Listener, number>, folder: string) {
    this.peer = peer;
    this.#cluster = cluster;
    this.#ports = ports;
    this.#folder = folder;
  }

  static async start(): Promise<SecureKafka> {
    const folder = createCertificates();
    const [TLS, MTLS, SASL] = (await freePorts(3)) as [number, number, number];
    const ports = { TLS, MTLS, SASL };
    const listeners = Object.entries(ports).map(([name, port]) => `${name}://127.0.0.1:${port}`);
    const login = 'org.apache.kafka.common.security';
    const cluster = await KafkaCluster.start({
      formatArguments: ['--add-scram', `SCRAM-SHA-512=[name=admin,password=${secret}]`],
      settings: (_, defaults) => ({
        listeners: [defaults.listeners, ...listeners].join(),
        'advertised.listeners': [defaults['advertised.listeners'], ...listeners].join(),
        'listener.security.protocol.map': [
          defaults['listener.security.protocol.map'],
          ...Object.entries(protocols).map(pair => pair.join(':')),
        ].join(),
        'ssl.keystore.type': 'PEM',
        'ssl.keystore.location': path.join(folder, 'keystore.pem'),
        'ssl.truststore.type': 'PEM',
        'ssl.truststore.location': path.join(folder, 'ca.pem'),
        'listener.name.mtls.ssl.client.auth': 'required',
        'sasl.enabled.mechanisms': 'SCRAM-SHA-512,OAUTHBEARER',
        'listener.name.sasl.scram-sha-512.sasl.jaas.config': `${login}.scram.ScramLoginModule required;`,
        'listener.name.sasl.oauthbearer.sasl.jaas.config': `${login}.oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="broker";`,
        // With it, a session ends when its token expires.
        'connections.max.reauth.ms': 3_600_000,
        'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
        'super.users': 'User:ANONYMOUS;User:admin;User:CN=admin',
      }),
    });
    const peer = await KafkaPeer.connect(cluster.brokers);
    // The first request for a coordinator creates the topic of offsets.
    await until(() => peer.groupState('any').then(Boolean, () => false));

    return new SecureKafka(cluster, peer, ports, folder);
  }

  file(name: string): string {
    return path.join(this.#folder, name);
  }

  /** The broker's certificate names only its IP address. */
  tls(listener: Listener = 'TLS', host = '127.0.0.1') {
    return {
      'bootstrap.servers': `${host}:${this.#ports[listener]}`,
      'broker.address.family': 'v4',
      'security.protocol': protocols[listener],
      'ssl.ca.location': this.file('ca.pem'),
    };
  }

  clientCertificate(password = secret) {
    const [certificate, key] = ['admin.pem', 'admin.key'].map(name => fs.readFileSync(this.file(name)));
    return {
      ...this.tls('MTLS'),
      'ssl.certificate.pem': certificate,
      'ssl.key.pem': key,
      'ssl.key.password': password,
    };
  }

  scram(password = secret) {
    return {
      ...this.tls('SASL'),
      'sasl.mechanism': 'SCRAM-SHA-512',
      'sasl.username': 'admin',
      'sasl.password': password,
    };
  }

  oauth(refresh?: (config: string, done: (error: unknown, token?: object) => void) => unknown) {
    return {
      ...this.tls('SASL'),
      'sasl.mechanism': 'OAUTHBEARER',
      ...(refresh && { oauthbearer_token_refresh_cb: refresh }),
    };
  }

  async grant(user: string, ...rights: Right[]): Promise<void> {
    const acl = rights.map(right => aclOf(user, right));
    await this.peer.admin.createAcls({ acl });
    for (const each of acl) await until(() => this.#has(each));
  }

  async revoke(user: string, right: Right): Promise<void> {
    await this.peer.admin.deleteAcls({ filters: [aclOf(user, right)] });
    await until(async () => !(await this.#has(aclOf(user, right))));
  }

  async stop(): Promise<void> {
    await this.peer.close();
    await this.#cluster.stop();
    fs.rmSync(this.#folder, { recursive: true, force: true });
  }

  async #has(acl: AclEntry): Promise<boolean> {
    return (await this.peer.admin.describeAcls(acl)).resources.length > 0;
  }
}

/** An unsigned JWT, which the broker's default validator accepts. */
export function tokenOf(principal: string, seconds = 3600) {
  const lifetime = Date.now() + seconds * 1000;
  const parts = [{ alg: 'none' }, { sub: principal, exp: lifetime / 1000 }];
  const tokenValue = parts.map(part => `${Buffer.from(JSON.stringify(part)).toString('base64url')}.`).join('');

  return { tokenValue, lifetime, principal };
}

function aclOf(user: string, [operation, type, resourceName]: Right): AclEntry {
  return {
    principal: `User:${user}`,
    host: '*',
    operation: kafkajs.AclOperationTypes[operation],
    permissionType: kafkajs.AclPermissionTypes.ALLOW,
    resourceType: kafkajs.AclResourceTypes[type],
    resourceName,
    resourcePatternType: kafkajs.ResourcePatternTypes.LITERAL,
  };
}

function createCertificates(): string {
  const cwd = fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-tls-'));
  const create = (name: string, more: string) => {
    const key = `-newkey ec -pkeyopt ec_paramgen_curve:P-256 -keyout ${name}.key`;
    const args = `req -x509 -days 2 -subj /CN=${name} ${key} -out ${name}.pem ${more}`;
    execFileSync('openssl', args.split(' '), { cwd, stdio: 'pipe' });
  };
  const signed = '-CA ca.pem -CAkey ca.key -addext basicConstraints=CA:FALSE';
  create('ca', '-nodes');
  create('other-ca', '-nodes');
  create('broker', `-nodes ${signed} -addext subjectAltName=IP:127.0.0.1`);
  create('admin', `-passout pass:${secret} ${signed}`);
  const keystore = ['broker.key', 'broker.pem'].map(name => fs.readFileSync(path.join(cwd, name)));
  fs.writeFileSync(path.join(cwd, 'keystore.pem'), Buffer.concat(keystore));

  return cwd;
}
