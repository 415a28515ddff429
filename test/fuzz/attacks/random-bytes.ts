// Sends random bytes, with and without a correct length prefix.
import type { Attack } from '../attack.ts';
import { randomBytes } from '../mutate-frame.ts';
import { framed, RawConnection } from '../wire.ts';

export const randomBytesAttack: Attack = {
  name: 'random bytes',
  async run(target, random) {
    using connection = await RawConnection.open(target.host, target.port);
    if (connection === undefined) return;
    for (let frames = 1 + random(8); frames > 0 && !connection.ended; frames--) {
      const bytes = randomBytes(random, random(300));
      await connection.send(random(2) === 0 ? bytes : framed(bytes));
      target.count('random frames');
    }
    await connection.frame(5);
  },
};
