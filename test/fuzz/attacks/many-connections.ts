// Opens many connections concurrently, sends garbage on some, and then closes all of them.
import type { Attack } from '../attack.ts';
import { randomBytes } from '../mutate-frame.ts';
import { RawConnection } from '../wire.ts';

export const manyConnections: Attack = {
  name: 'many connections',
  async run(target, random) {
    const opened = await Promise.all(
      Array.from({ length: 50 + random(150) }, () => RawConnection.open(target.host, target.port)),
    );
    const connections = opened.filter((connection) => connection !== undefined);
    target.count('flood connections', connections.length);
    await Promise.all(connections.filter(() => random(4) === 0).map((connection) => connection.send(randomBytes(random, 20))));
    for (const connection of connections) {
      if (random(2) === 0) connection.reset();
      else connection[Symbol.dispose]();
    }
    await new Promise((resolve) => setTimeout(resolve, 200));
  },
};
