// The `webhook` sink: sends records to an HTTP endpoint, at least once.

import { defineSink } from '../../connector.ts';
import { firstLook } from '../../sink/first-look.ts';
import { exchange, type HttpTarget } from '../http-request.ts';
import { createTransport } from '../http-transport.ts';
import { HTTP_V2_CLASS, translateHttpV2 } from './http-v2-config.ts';
import { OAuthClient } from './oauth-client.ts';
import { WebhookRequests } from './webhook-requests.ts';
import {
  authType,
  requestHeaders,
  tokenUrl,
  WEBHOOK_SETTINGS,
  WEBHOOK_TRANSPORT,
  webhookDefaults,
  webhookProblems,
  type WebhookSettings,
  webhookWarnings,
} from './webhook-settings.ts';
import { WebhookWriter } from './webhook-writer.ts';

/** Records per call of write() if each has its own request. Offsets are committed between calls. */
const MIN_RECORDS_PER_WRITE = 100;

export const webhook = defineSink({
  name: 'webhook',
  doc: 'sends records to an HTTP endpoint, one by one or in batches',
  otherNames: [
    'io.aiven.kafka.connect.http.HttpSinkConnector',
    'io.confluent.connect.http.HttpSinkConnector',
    HTTP_V2_CLASS,
  ],
  translate: translateHttpV2,
  settings: WEBHOOK_SETTINGS,
  defaults: webhookDefaults,
  withoutEffect: {
    'kafka.retry.backoff.ms': 'retry.backoff.ms is the only backoff',
    'max.outstanding.records': 'buffer.memory is the limit, in bytes',
    'http.connect.timeout.ms': 'http.request.timeout.ms also limits connecting',
    'ssl.enabled': 'the scheme of the URL determines whether TLS is used',
    'confluent.license': 'no license is needed',
    'confluent.topic.': "they configure the topic for Confluent's license",
    'reporter.':
      "reports are plain text, in the connector's own cluster, in topics with the broker's defaults",
  },
  mustBeOff: { 'connection.disallow.': 'destination addresses are not filtered. Use a firewall' },
  unsupported: {
    'https.ssl.': 'only the truststore, keystore, key password and protocol configs are supported',
    'https.host.verifier.enabled': 'host names are always verified',
    'http.ssl.': 'use the https.ssl.* configs',
    'http.proxy.': 'a proxy has only a host, a port, a user and a password',
    'oauth2.jwt.': 'only the client credentials grant is supported',
    'oauth2.client.headers': 'the token request has no custom headers',
    'oauth2.request.': 'the token request has the parameter names of RFC 6749',
    'oauth2.grant.type': 'only the client credentials grant is supported',
  },
  check: webhookProblems,
  warnings: webhookWarnings,
  batchSize: ({ 'batch.max.size': size }) => size * Math.ceil(MIN_RECORDS_PER_WRITE / size),
  // The writer applies max.retries to each request, because behavior.on.error decides what follows.
  retryPolicy: (settings) => ({ initialBackoffMs: settings['retry.backoff.ms'] }),
  async open({ name, settings, clock, tell, produce }) {
    const requests = new WebhookRequests(settings);
    const target = {
      called: 'The receiver',
      setting: settings['http.url'] === undefined ? 'http.api.url' : 'http.url',
      timeout: settings['http.request.timeout.ms'] ?? settings['http.timeout'] * 1000,
      headers: requestHeaders(settings),
      transport: createTransport(WEBHOOK_TRANSPORT, settings),
    };
    // Any response shows that the receiver is reachable.
    const probed = requests.isTemplate ? new URL(requests.url).origin : requests.url;
    await firstLook(() => exchange(target, probed, { method: 'HEAD', redirect: 'manual' }), tell);
    const oauth = authType(settings) === 'oauth2' ? createOAuthClient(settings, target) : undefined;
    return new WebhookWriter({ name, settings, clock, tell, produce, target, requests, oauth });
  },
});

function createOAuthClient(settings: WebhookSettings, { timeout, transport }: HttpTarget): OAuthClient {
  return new OAuthClient({
    tokenUrl: tokenUrl(settings)!,
    clientId: settings['oauth2.client.id']!,
    clientSecret: settings['oauth2.client.secret']!,
    scope: settings['oauth2.client.scope'],
    mode: settings['oauth2.client.authorization.mode'] ?? settings['oauth2.client.auth.mode'],
    tokenField: settings['oauth2.response.token.property'] ?? settings['oauth2.token.property'],
    timeoutMs: timeout,
    transport,
  });
}
