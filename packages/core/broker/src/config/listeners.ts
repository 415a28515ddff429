// Parses the broker's listeners: their bind addresses, advertised addresses and security protocols.
//
// - `listeners` has the bind addresses, such as `CLIENTS://:9092,INSIDE://:9093`. Controller listeners are
//   ignored.
// - `advertised.listeners` has the addresses that clients receive, such as `CLIENTS://broker.example:9092`.
// - `listener.security.protocol.map` has the protocols, such as `CLIENTS:SASL_SSL,INSIDE:PLAINTEXT`. A
//   listener that is named after a protocol needs no entry.
// - A prefix such as `listener.name.clients.` overrides a config for one listener.
import type { ConfigKey } from './config-definition.ts';
import type { ConfigValues } from './config-lookup.ts';
import { GENERAL_CONFIGS, NODE_CONFIGS } from './definitions/broker-configs.ts';
import { parseSaslConfig, type SaslConfig } from './sasl-config.ts';
import { parseTlsConfig, type TlsConfig } from './tls-config.ts';

/** The hosts with which a listener binds all interfaces. */
export const WILDCARD_HOSTS: readonly string[] = ['', '0.0.0.0', '::'];

export interface ListenerAddress {
  /** The host name or IP address. An empty string means all interfaces. */
  readonly host: string;
  readonly port: number;
}

interface NamedAddress extends ListenerAddress {
  /** The listener name in upper case, which is how Kafka compares listener names. */
  readonly name: string;
}

const LISTENER = /^([A-Za-z0-9_.-]+):\/\/(?:\[([^\]]*)\]|([^:/]*)):(\d{1,5})$/;

/**
 * Parses a listener address in the form that `listeners` and `advertised.listeners` use: NAME://host:port.
 * Returns undefined if `text` is not a valid address.
 */
export function parseListener(text: string): NamedAddress | undefined {
  const match = LISTENER.exec(text);
  const port = Number(match?.[4]);
  return match === null || port > 65_535
    ? undefined
    : { name: (match[1] as string).toUpperCase(), host: match[2] ?? match[3] ?? '', port };
}

const PROTOCOLS = ['PLAINTEXT', 'SSL', 'SASL_PLAINTEXT', 'SASL_SSL'] as const;
type SecurityProtocol = (typeof PROTOCOLS)[number];

export interface ListenerConfig {
  /** The listener name in upper case. */
  readonly name: string;
  readonly protocol: SecurityProtocol;
  /** The bind address. Undefined if `listeners` is not set. */
  readonly address: ListenerAddress | undefined;
  /** The address that is advertised to clients. If undefined, the bind address is used. */
  readonly advertised: ListenerAddress | undefined;
  /** Undefined if the listener does not use SASL. */
  readonly sasl: SaslConfig | undefined;
  /** Undefined if the listener does not use TLS. */
  readonly tls: TlsConfig | undefined;
  /**
   * The listener's connection limit, which applies in addition to the broker-wide limit. Undefined if the
   * listener has none.
   */
  readonly maxConnections: number | undefined;
  /** The listener's limit on new connections per second. Undefined if it has none. */
  readonly connectionCreationRate: number | undefined;
}

type AddressesKey = ConfigKey<readonly string[] | undefined>;

const DEFAULT_LISTENER: NamedAddress = { name: 'PLAINTEXT', host: '', port: 0 };

/** Parses the listeners. The result is never empty. */
export function parseListeners(values: ConfigValues): readonly ListenerConfig[] {
  const controllers = new Set(
    values.get(NODE_CONFIGS.controllerListenerNames).map((name) => name.toUpperCase()),
  );
  const parseBrokerAddresses = (key: AddressesKey): readonly NamedAddress[] =>
    parseAddresses(key, values).filter(({ name }) => !controllers.has(name));
  const configured = parseBrokerAddresses(NODE_CONFIGS.listeners);
  const advertised = new Map(
    parseBrokerAddresses(NODE_CONFIGS.advertisedListeners).map((address) => [address.name, address]),
  );
  // If `listeners` is not set, there is one listener. It has the name of the first advertised listener, or
  // PLAINTEXT if there is none.
  const listeners =
    configured.length > 0
      ? configured
      : [{ ...DEFAULT_LISTENER, name: [...advertised.keys()][0] ?? DEFAULT_LISTENER.name }];
  validateListeners(listeners, advertised, values);
  return listeners.map(({ name, host, port }) => {
    const protocol = resolveProtocol(name, values);
    const advertisedAddress = advertised.get(name);
    const listenerValues = values.forListener(name);
    const limit = (key: ConfigKey<number>): number | undefined =>
      listenerValues.isSetForListener(key) ? listenerValues.get(key) : undefined;
    return {
      name,
      protocol,
      address: configured.length > 0 ? { host, port } : undefined,
      advertised: advertisedAddress && { host: advertisedAddress.host, port: advertisedAddress.port },
      sasl: protocol.startsWith('SASL_') ? parseSaslConfig(name, values) : undefined,
      tls: protocol.endsWith('SSL') ? parseTlsConfig(name, protocol === 'SASL_SSL', values) : undefined,
      maxConnections: limit(GENERAL_CONFIGS.maxConnections),
      connectionCreationRate: limit(GENERAL_CONFIGS.maxConnectionCreationRate),
    };
  });
}

export function authenticates({ sasl, tls }: ListenerConfig): boolean {
  return sasl !== undefined || tls?.clientAuth === 'required';
}

/**
 * Selects the inter-broker listener. In order of preference, it is the listener named by
 * `inter.broker.listener.name`, the first listener that uses the inter-broker protocol (PLAINTEXT by
 * default), or the first listener.
 */
export function selectInterBrokerListener(
  listeners: readonly ListenerConfig[],
  values: ConfigValues,
): ListenerConfig {
  const name = values.get(NODE_CONFIGS.interBrokerListenerName)?.toUpperCase();
  const protocol = values.get(NODE_CONFIGS.interBrokerProtocol);
  const named = listeners.find((listener) => listener.name === name);
  values.require(
    NODE_CONFIGS.interBrokerListenerName,
    name === undefined || named !== undefined,
    `inter.broker.listener.name: there is no listener ${name} in listeners.`,
  );
  return (
    named ?? listeners.find((listener) => listener.protocol === protocol) ?? (listeners[0] as ListenerConfig)
  );
}

function parseAddresses(key: AddressesKey, values: ConfigValues): readonly NamedAddress[] {
  return values.isSet(key)
    ? (values.get(key) ?? []).flatMap((text) => {
        const address = parseListener(text);
        values.require(
          key,
          address !== undefined,
          `Invalid value ${text} for configuration ${key.name}: a listener has the form PLAINTEXT://host:port`,
        );
        return address ?? [];
      })
    : [];
}

function validateListeners(
  listeners: readonly NamedAddress[],
  advertised: ReadonlyMap<string, NamedAddress>,
  values: ConfigValues,
): void {
  const names = listeners.map(({ name }) => name);
  const ports = listeners.map(({ port }) => port).filter((port) => port !== 0);
  values.require(
    NODE_CONFIGS.listeners,
    new Set(names).size === names.length,
    'listeners: Each listener must have a different name',
  );
  values.require(
    NODE_CONFIGS.listeners,
    new Set(ports).size === ports.length,
    'listeners: Each listener must have a different port',
  );
  for (const { name, host } of advertised.values()) {
    values.require(
      NODE_CONFIGS.advertisedListeners,
      names.includes(name),
      `advertised.listeners: there is no listener ${name} in listeners, which has ${names.join(', ')}.`,
    );
    values.require(
      NODE_CONFIGS.advertisedListeners,
      host !== '' && host !== '0.0.0.0',
      'advertised.listeners must name a host that clients can reach.',
    );
  }
}

function resolveProtocol(name: string, values: ConfigValues): SecurityProtocol {
  const pairs = values.get(NODE_CONFIGS.securityProtocolMap).split(',');
  const mapped = new Map(
    pairs.map((pair) =>
      pair
        .toUpperCase()
        .split(':')
        .map((part) => part.trim()),
    ) as [string, string][],
  );
  const protocol = mapped.get(name) ?? name;
  const known = PROTOCOLS.find((item) => item === protocol);
  values.require(
    NODE_CONFIGS.securityProtocolMap,
    known !== undefined,
    mapped.has(name)
      ? `listener.security.protocol.map: ${protocol} is not a security protocol. Use one of ` +
          `${PROTOCOLS.join(', ')}.`
      : `listener.security.protocol.map: No security protocol defined for listener ${name}`,
  );
  return known ?? 'PLAINTEXT';
}
