// The API versions of past Kafka releases, recorded from the ApiVersions responses of brokers started with
// `npm run suite -- client --kafka-version V`.

/** The highest version of each API, by API key. */
export type Release = Readonly<Record<number, number>>;

/** Kafka 2.1.1 with ZooKeeper, the oldest release that Kafka 4 clients support (KIP-896). */
export const KAFKA_2_1: Release = release(
  '0:7 1:10 2:4 3:7 8:6 9:5 10:2 11:3 12:2 13:2 14:2 15:2 16:2 17:1 18:2 19:3 20:3 21:1 22:1 ' +
    '23:2 24:1 25:1 26:1 28:2 29:1 30:1 31:1 32:2 33:1 34:1 35:1 36:0 37:1 38:1 39:1 40:1 41:1 ' +
    '42:1',
);

/** Kafka 2.8.2 with ZooKeeper. */
export const KAFKA_2_8: Release = release(
  '0:9 1:12 2:6 3:11 8:8 9:7 10:3 11:7 12:4 13:4 14:5 15:5 16:4 17:1 18:3 19:7 20:6 21:2 22:4 ' +
    '23:4 24:3 25:3 26:3 28:3 29:2 30:2 31:2 32:4 33:2 34:2 35:2 36:2 37:3 38:2 39:2 40:2 41:2 ' +
    '42:2 43:2 44:1 45:0 46:0 47:0 48:1 49:1 50:0 51:0 57:0 60:0 61:0',
);

/** Kafka 3.9.2 with KRaft, the last release before old API versions were removed. */
export const KAFKA_3_9: Release = release(
  '0:11 1:17 2:9 3:12 8:9 9:9 10:6 11:9 12:4 13:5 14:5 15:5 16:5 17:1 18:4 19:7 20:6 21:2 ' +
    '22:5 23:4 24:5 25:4 26:4 28:4 29:3 30:3 31:3 32:4 33:2 34:2 35:4 36:2 37:3 38:3 39:2 40:2 ' +
    '41:3 42:2 43:2 44:1 45:0 46:0 47:0 48:1 49:1 50:0 51:0 55:2 57:1 60:1 61:0 64:0 65:0 66:1 ' +
    '68:0 69:0 74:0 75:0 80:0 81:0',
);

function release(pairs: string): Release {
  return Object.fromEntries(pairs.split(' ').map((pair) => pair.split(':').map(Number)));
}
