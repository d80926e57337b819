import { execFileSync } from 'node:child_process';
import os from 'node:os';
import { PostgresProxy } from '../../faults/outages/support/postgres-proxy.ts';
import { spawnNode, type Child } from '../../support/child.ts';

/** The network between one service and its database. */
export interface Link {
  /** The database's port, as the service sees it. */
  readonly port: number;
  spawn(script: string, args: readonly string[]): Child;
  /** Silences the open connections. New ones work. */
  forget(): void;
  /** Silences open and new connections. */
  fallSilent(): void;
  stop(): Promise<void> | void;
}

/** Acknowledges the packets, and discards their data. */
export async function proxyTo(url: string): Promise<Link> {
  const proxy = await PostgresProxy.start(url);

  return {
    port: proxy.port,
    spawn: spawnNode,
    forget: () => proxy.forget(),
    fallSilent() {
      // Without this, the proxy would still pass on that one side has closed.
      proxy.forget();
      proxy.fallSilent();
    },
    stop: () => proxy.stop(),
  };
}

let count = 0;

/** Runs the service in a network namespace, behind a veth pair whose ends drop the database's packets. Needs root. */
export class Firewall implements Link {
  readonly port: number;
  readonly #number = ++count;
  readonly #namespace = `silent-${process.pid}-${this.#number}`;
  readonly #device = `silent${this.#number}`;

  constructor(url: string) {
    if (Object.keys(os.networkInterfaces()).some(name => !/^(lo|silent\d+)$/.test(name))) {
      throw new Error('This test changes routes and firewall rules, so run it in a network namespace of its own.');
    }

    this.port = Number(new URL(url).port);
    const [device, subnet] = [this.#device, `10.0.${this.#number}`];
    const setUp = (host: number) => [
      `ip address add ${subnet}.${host}/30 dev ${device}`,
      `ip link set ${device} up`,
      `echo 1 > /proc/sys/net/ipv4/conf/${device}/route_localnet`,
    ];

    this.#outside(
      `ip netns add ${this.#namespace}`,
      `ip link add name ${device} type veth peer name ${device} netns ${this.#namespace}`,
      ...setUp(1),
    );
    // The servers listen on 127.0.0.1, which the namespace doesn't have while its loopback device is down.
    this.#inside(...setUp(2), `ip route add 127.0.0.1 via ${subnet}.1`);
  }

  spawn(script: string, args: readonly string[]): Child {
    return spawnNode('test/servers/silent-database/in-namespace.ts', [this.#namespace, script, ...args]);
  }

  /** As in a NAT that has lost its table, only a connection whose handshake was seen passes. */
  forget(): void {
    this.#filter('tcp flags & syn == syn ct mark set 1', 'ct mark != 1 drop');
  }

  fallSilent(): void {
    this.#filter('drop');
  }

  heal(): void {
    this.#outside(`nft delete table ${this.#device}`);
    this.#inside(`nft delete table ${this.#device}`);
  }

  stop(): void {
    this.#outside(`ip netns delete ${this.#namespace}`);
  }

  /** Filters on arrival, because the kernel tells a sender that its own firewall has dropped a packet. */
  #filter(...rules: readonly string[]): void {
    const command = (port: string) => {
      const chain = rules.map(rule => `iifname ${this.#device} tcp ${port} ${this.port} ${rule};`).join(' ');
      return `nft 'table ${this.#device} { chain arrivals { type filter hook input priority 0; ${chain} }; }'`;
    };

    this.#outside(command('dport'));
    this.#inside(command('sport'));
  }

  #outside(...commands: readonly string[]): void {
    execFileSync('sh', ['-ec', commands.join('\n')]);
  }

  #inside(...commands: readonly string[]): void {
    execFileSync('ip', ['netns', 'exec', this.#namespace, 'sh', '-ec', commands.join('\n')]);
  }
}
