import dns from 'node:dns';
import http from 'node:http';
import https from 'node:https';
import { BlockList, isIP, type LookupFunction } from 'node:net';
import { permanentRefusal } from '../../core/basics/handler-errors.ts';
import type { SignedRequest } from './request.ts';

export interface Reply {
  readonly status: number;
  readonly retryAfter: string | null | undefined;
  readonly body: AsyncIterable<Uint8Array> | null;
  /** Discards the rest of the body. Never rejects. */
  close(): unknown;
}

/** IANA's special-purpose blocks, multicast, and the address at which Azure serves its virtual machines. */
const reservedV4 = `0.0.0.0/8 10.0.0.0/8 100.64.0.0/10 127.0.0.0/8 168.63.129.16/32 169.254.0.0/16 172.16.0.0/12
  192.0.0.0/24 192.0.2.0/24 192.88.99.0/24 192.168.0.0/16 198.18.0.0/15 198.51.100.0/24 203.0.113.0/24 224.0.0.0/3`;
/** The special-purpose blocks within global unicast. They include Teredo and 6to4, which tunnel to any IPv4 address. */
const reservedV6 = '2001::/23 2001:db8::/32 2002::/16 3fff::/20';
/** A host without IPv4 reaches each IPv4 address under this prefix. `BlockList` itself unwraps `::ffff:`. */
const nat64 = '64:ff9b::';

const unicast = blockListOf('0.0.0.0/0 2000::/3');
const reserved = blockListOf(`${reservedV4} ${reservedV6}`);

/** No other request uses these agents, so a connection that is reused has passed the check too. */
const agentOptions = { keepAlive: true, timeout: 5000, lookup: lookUpPublic };
const agents = { http: new http.Agent(agentOptions), https: new https.Agent(agentOptions) };

/**
 * Posts to a public address. It doesn't use `fetch`, whose connections can't be checked without the `undici` package.
 *
 * @throws PermanentError before anything is sent
 */
export async function postToPublic({ url, headers, body }: SignedRequest, signal: AbortSignal): Promise<Reply> {
  refuseProxy();
  // Node doesn't call `lookup` for an address. `URL` has normalized notations such as `0x7f.1`.
  const host = url.hostname.replace(/^\[|\]$/g, '');
  if (isIP(host) !== 0 && !isPublicAddress(host)) throw privateAddressError();

  const [client, agent] = url.protocol === 'https:' ? [https, agents.https] : [http, agents.http];
  // The defaults of `fetch`. Firewalls reject requests without them.
  const sent = { accept: '*/*', 'user-agent': 'node', ...Object.fromEntries(headers) };
  const response = await new Promise<http.IncomingMessage>((resolve, reject) => {
    const request = client.request(url, { method: 'POST', headers: sent, agent, signal }, resolve);
    // After a 101 response, Node emits nothing but `close`.
    request.on('error', reject).on('close', () => reject(new Error('The connection closed without a response.')));
    // Packages such as `global-agent` replace the agent, and with it the check.
    const used = Reflect.get(request, 'agent') as object | undefined;
    if (used === agent) return void request.end(body);

    reject(uncheckableError(used?.constructor.name ?? 'another agent'));
    request.destroy();
  });

  return {
    status: response.statusCode!,
    retryAfter: response.headers['retry-after'],
    body: response,
    close: () => (response.complete ? response.resume() : response.destroy()),
  };
}

export function isPublicAddress(address: string): boolean {
  const family = isIP(address) === 6 ? 'ipv6' : 'ipv4';
  return unicast.check(address, family) && !reserved.check(address, family);
}

/** A direct connection would silently bypass the application's egress proxy, or the `MockAgent` of its tests. */
function refuseProxy(): void {
  const dispatcher = Reflect.get(globalThis, Symbol.for('undici.globalDispatcher.2')) as object | undefined;
  const name = dispatcher?.constructor.name ?? '';
  if (/Proxy|Mock/.test(name)) throw uncheckableError(name);
}

function uncheckableError(name: string): Error {
  return permanentRefusal(
    `The webhook's address can't be checked, because this process sends requests through \`${name}\`. ` +
      'Make the proxy refuse internal addresses, and pass `allowPrivate: true` to use it.',
  );
}

/** The socket connects to the addresses that this returns, so a name can't resolve differently after the check. */
function lookUpPublic(...[hostname, options, callback]: Parameters<LookupFunction>): void {
  dns.lookup(hostname, { ...options, all: true }, (error, found) => {
    if (error) return callback(error, []);

    const allowed = found.filter(({ address }) => isPublicAddress(address));
    if (allowed[0] === undefined) callback(privateAddressError(), []);
    else if (options.all) callback(null, allowed);
    else callback(null, allowed[0].address, allowed[0].family);
  });
}

/** It omits the address, because applications show a delivery's error to the customer. */
function privateAddressError(): Error {
  return permanentRefusal(
    "The webhook's URL leads to a private or reserved address. For an internal receiver, pass `allowPrivate: true`.",
  );
}

function blockListOf(subnets: string): BlockList {
  const list = new BlockList();
  for (const subnet of subnets.split(/\s+/)) {
    const [address, bits] = subnet.split('/') as [string, string];
    const isV4 = isIP(address) === 4;
    list.addSubnet(address, Number(bits), isV4 ? 'ipv4' : 'ipv6');
    if (isV4) list.addSubnet(nat64 + address, 96 + Number(bits), 'ipv6');
  }

  return list;
}
