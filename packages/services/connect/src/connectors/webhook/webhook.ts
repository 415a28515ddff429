// The `webhook` sink: sends records to an HTTP endpoint, at least once.

import { defineSink, RetriableError } from '../../api/connector.ts';
import { probeDestination } from '../../toolkit/retry.ts';
import {
  createTransport,
  exchange,
  type HttpEndpoint,
  translateTlsConfigs,
} from '../../toolkit/http-client.ts';
import { OAuthClient } from './webhook-auth.ts';
import {
  authType,
  HTTP_V2_CLASS,
  requestHeaders,
  tokenUrl,
  translateHttpV2,
  validateWebhookConfig,
  WEBHOOK_CONFIG_DEF,
  WEBHOOK_TRANSPORT,
  type WebhookConfig,
  webhookDefaults,
  webhookWarnings,
} from './webhook-config.ts';
import { WebhookRequests } from './webhook-requests.ts';
import { WebhookWriter } from './webhook-writer.ts';

/**
 * The lower bound of the record limit for one write() call. It applies even if each request holds fewer
 * records. Offsets are committed between write() calls.
 */
const MIN_RECORDS_PER_WRITE = 100;

export const webhook = defineSink({
  name: 'webhook',
  doc: 'sends records to an HTTP endpoint, one by one or in batches',
  aliases: [
    'io.aiven.kafka.connect.http.HttpSinkConnector',
    'io.confluent.connect.http.HttpSinkConnector',
    HTTP_V2_CLASS,
  ],
  translate: (raw, errors) => translateTlsConfigs('https.ssl.', translateHttpV2(raw, errors), errors),
  configDef: WEBHOOK_CONFIG_DEF,
  defaults: webhookDefaults,
  ignoredConfigs: {
    'kafka.retry.backoff.ms': 'retry.backoff.ms is the only backoff',
    'max.outstanding.records': 'buffer.memory is the limit, in bytes',
    'http.connect.timeout.ms': 'http.request.timeout.ms also limits connecting',
    'ssl.enabled': 'the scheme of the URL determines whether TLS is used',
    'confluent.license': 'no license is needed',
    'confluent.topic.': 'Moldau has no Confluent license topic',
    'reporter.':
      "reports are written as plain text to the connector's own cluster, and their topics use the " +
      "broker's defaults",
  },
  mustBeOff: { 'connection.disallow.': 'destination addresses are not filtered. Use a firewall' },
  unsupported: {
    'https.ssl.': 'only the truststore, keystore, key password and protocol configs are supported',
    'https.host.verifier.enabled': 'host names are always verified',
    'http.ssl.': 'use the ssl.* configs',
    'http.proxy.': 'a proxy has only a host, a port, a user and a password',
    'oauth2.jwt.': 'only the client credentials grant is supported',
    'oauth2.client.headers': 'the token request has no custom headers',
    'oauth2.request.': 'the token request has the parameter names of RFC 6749',
    'oauth2.grant.type': 'only the client credentials grant is supported',
  },
  check: validateWebhookConfig,
  warnings: webhookWarnings,
  writesEvents: (config) => config['behavior.on.null.values'] !== 'delete',
  batchSize: ({ 'batch.max.size': size }) => size * Math.ceil(MIN_RECORDS_PER_WRITE / size),
  // No maxRetries here. The writer applies `max.retries` to each request itself, because `behavior.on.error`
  // decides what happens after the last retry.
  retryPolicy: (config) => ({ initialBackoff: config['retry.backoff.ms'] }),
  supportsDryRun: true,
  async open({ name, config, clock, logger, produce, dryRun, allowedPaths, transport }) {
    const requests = new WebhookRequests(config);
    const endpoint = {
      displayName: 'The receiver',
      configKey: config['http.url'] === undefined ? 'http.api.url' : 'http.url',
      timeoutMs: config['http.request.timeout.ms'] ?? config['http.timeout'] * 1000,
      headers: requestHeaders(config),
      transport: transport ?? createTransport(WEBHOOK_TRANSPORT, config, allowedPaths),
    };
    // Any response shows that the receiver is reachable.
    const probeUrl = requests.isTemplate ? new URL(requests.url).origin : requests.url;
    const oauth = authType(config) === 'oauth2' ? createOAuthClient(config, endpoint) : undefined;
    const probe = async (): Promise<void> => {
      // A task requests its token with the first record.
      if (dryRun !== undefined) await oauth?.authorization(false, AbortSignal.timeout(endpoint.timeoutMs));
      const { status } = await exchange(endpoint, probeUrl, { method: 'HEAD', redirect: 'manual' });
      const hasAllCredentials = !requests.isTemplate && (oauth ?? config['signature.secret']) === undefined;
      // This proves nothing, because a gateway can deny HEAD to a client that may POST.
      if (status === 401 && hasAllCredentials && dryRun !== undefined)
        throw new RetriableError(
          `The receiver ("${endpoint.configKey}") responded to a HEAD request with 401. Check the credentials.`,
        );
    };
    await probeDestination(probe, { logger, dryRun });
    return new WebhookWriter({ name, config, clock, logger, produce, endpoint, requests, oauth });
  },
});

function createOAuthClient(config: WebhookConfig, { timeoutMs, transport }: HttpEndpoint): OAuthClient {
  return new OAuthClient({
    tokenUrl: tokenUrl(config)!,
    clientId: config['oauth2.client.id']!,
    clientSecret: config['oauth2.client.secret']!,
    scope: config['oauth2.client.scope'],
    mode: config['oauth2.client.authorization.mode'] ?? config['oauth2.client.auth.mode'],
    tokenField: config['oauth2.response.token.property'] ?? config['oauth2.token.property'],
    timeoutMs,
    transport,
  });
}
