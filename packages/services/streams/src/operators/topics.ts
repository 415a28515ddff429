// The operators that write topics, and the nodes on both sides of a repartition topic.
//
// A repartition record has the encoded key and value as text, the event time as its timestamp, and the
// headers of the input record.

import { type AnyTopic, type Serde, string } from '@moldau/client';
import { decodeKey, encodeKey } from '@moldau/store-format/encoding';
import { checkTopic } from '../arguments.ts';
import { ValueFormat } from '../state/value-format.ts';
import type { Forward, Node, Operator, Output, Source, TaskContext } from '../topology/node.ts';

/** @param isTable whether null is a tombstone, even if the serde would write it as text */
export function sinkNode(parent: Node, topic: AnyTopic, isTable: boolean): Node {
  return {
    label: 'to',
    parents: [parent],
    sinks: [topic.name],
    create: (context) => ({ inputs: [writeTo(context, topic, isTable)] }),
  };
}

/** @param check throws if the record cannot go to that topic, or not yet */
export function routerNode(
  parent: Node,
  choose: (value: unknown, key: unknown) => unknown,
  check: (topic: string) => void,
): Node {
  return {
    label: 'to a chosen topic',
    parents: [parent],
    choosesTopics: true,
    create(context) {
      const input: Forward = (key, value, timestamp) => {
        const topic = choose(value, key) as AnyTopic;
        checkTopic('to()', topic);
        check(topic.name);
        writeTo(context, topic)(key, value, timestamp);
      };
      return { inputs: [input] };
    },
  };
}

export function writeTo(context: TaskContext, topic: AnyTopic, isTable = false): Forward {
  const { name } = topic;
  return (key, value, timestamp) => {
    const keyBytes = key === null ? null : topic.key.serialize(key, name, 'key');
    const valueBytes = isTable && value === null ? null : topic.value.serialize(value, name, 'value');
    context.emit(name, withHeaders(context, { key: keyBytes, value: valueBytes, timestamp }));
  };
}

/**
 * Returns the node that writes a repartition topic, and the node that reads it.
 *
 * @param partitionOf returns a record's partition. Default: that of its key.
 */
export function repartitionNodes(
  parent: Node,
  topic: string,
  options: Pick<Source, 'partitions' | 'responseTopic'> & {
    readonly partitionOf?: (value: never, context: TaskContext) => number | undefined;
  } = {},
): [writer: Node, reader: Node] {
  const { partitionOf, ...traits } = options;
  const { values = ValueFormat.PLAIN } = parent;
  const write =
    (context: TaskContext): Forward =>
    (key, value, timestamp) => {
      const output = {
        key: key === null ? null : encodeKey(key),
        value: String(values.encode(value)),
        timestamp,
        partition: partitionOf?.(value as never, context) ?? context.partitionFor(topic, key),
      };
      context.emit(topic, withHeaders(context, output));
    };
  const writer: Node = {
    label: 'repartition',
    parents: [parent],
    sinks: [topic],
    create: (context) => ({ inputs: [write(context)] }),
  };
  const value = readsOnly('repartition value', (text) => values.dequeue(text));
  const source = { topic, kind: 'repartition', key: KEYS, value, writer, ...traits } as const;
  return [writer, { label: 'stream', parents: [], source, values, create: passThrough }];
}

/** Creates the operator of a source, or of a merge of at most two parents. */
export function passThrough(_context: TaskContext, forward: Forward = discard): Operator {
  return { inputs: [forward, forward] };
}

export function discard(): void {}

function withHeaders({ headers }: TaskContext, output: Output): Output {
  if (headers === undefined) return output;
  // These headers name the schema of the input record's bytes, so they would make the output unreadable.
  return { ...output, headers: [...headers].filter(([name]) => !/^__(?:key|value)_schema_id$/.test(name)) };
}

const readsOnly = (name: string, decode: (text: string) => unknown): Serde<unknown> => ({
  name,
  serialize: () => null,
  deserialize: (bytes) => (bytes === null ? null : decode(string().deserialize(bytes))),
});
const KEYS = readsOnly('repartition key', decodeKey);
