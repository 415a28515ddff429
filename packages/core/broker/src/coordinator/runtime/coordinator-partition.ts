// Maps a key (group ID or transactional ID) to a partition of the coordinator's internal topic. The result
// must match Kafka's brokers and tools, so this uses Java's String.hashCode: UTF-16 code units and 32-bit
// overflow.

/** The partition, from 0 to `partitions - 1`, that coordinates `key`. */
export function coordinatorPartition(key: string, partitions: number): number {
  // Like Kafka's Utils.abs, this maps the minimum int32 to 0.
  const hash = javaHashCode(key);
  return (hash === -0x8000_0000 ? 0 : Math.abs(hash)) % partitions;
}

/** Java's `String.hashCode`. */
export function javaHashCode(text: string): number {
  let hash = 0;
  for (let index = 0; index < text.length; index++) hash = (Math.imul(hash, 31) + text.charCodeAt(index)) | 0;
  return hash;
}
