// A project file with topics, schemas, a queue and a connector. It needs the variable HOOK.

export const SHOP = `
topics:
  clicks:
    partitions: 2
    configs: { retention.ms: 9223372036854775807, min.cleanable.dirty.ratio: 0.50, preallocate: FALSE }
schemas:
  clicks-value:
    type: AVRO
    compatibility: FULL
    schema: '${record('Click', { price: 'Money' })}'
    references: { Money: money }
  money: { type: AVRO, schema: '${record('Money', { cents: 'int' })}' }
queues:
  mails: { partitions: 2, rateLimit: { max: 5, duration: 1000 }, configs: { max.message.bytes: 5000 } }
connectors:
  hook:
    connector.class: webhook
    topics: [clicks, "$\${env:OWN}"]
    http.url: http://127.0.0.1:1/\${env:HOOK}
`;

/** Returns an Avro schema. */
export function record(name: string, types: Readonly<Record<string, string>>): string {
  const fields = Object.entries(types).map(([field, type]) => ({ name: field, type }));
  return JSON.stringify({ type: 'record', name, fields });
}
