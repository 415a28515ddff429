import { DeserializationError } from '../consumer/deserialization-error.ts';
import type { Serde } from '../serde/serde.ts';
import type { HeldRecord } from './held-records.ts';
import { AcquiredRecord, type Acknowledge } from './share-record.ts';

/**
 * Deserializes an acquired record for the application.
 *
 * @throws DeserializationError
 */
export function deserializeHeld(
  held: HeldRecord,
  serdes: { readonly key: Serde<unknown>; readonly value: Serde<unknown> },
  acknowledge: Acknowledge,
): AcquiredRecord {
  const { topic, bytes } = held;
  const { partition } = held.partition;
  const decode = (part: 'key' | 'value', serde: Serde<unknown>): unknown => {
    try {
      return serde.deserialize(bytes[part]);
    } catch (cause) {
      throw new DeserializationError(part, serde.name, { topic, partition, ...bytes }, cause);
    }
  };
  const key = decode('key', serdes.key);
  const value = decode('value', serdes.value);
  return new AcquiredRecord({ ...bytes, topic, partition, key, value }, acknowledge);
}
