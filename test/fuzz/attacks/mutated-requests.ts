// Sends corrupted requests: flipped bits, wrong lengths, huge arrays, wrong versions and APIs, and truncated
// or repeated parts. One write contains several, so that a misparsed request affects the next.
import type { Attack } from '../attack.ts';
import { mutateFrame } from '../mutate-frame.ts';
import { RawConnection } from '../wire.ts';

export const mutatedRequests: Attack = {
  name: 'mutated requests',
  async run(target, random) {
    using connection = await RawConnection.open(target.host, target.port);
    if (connection === undefined) return;
    for (let writes = 1 + random(6); writes > 0 && !connection.ended; writes--) {
      const frames = Array.from({ length: 1 + random(4) }, () => {
        const request = random(8) === 0 ? target.allApiRequests.next() : target.requests.next();
        return random(6) === 0 ? request.frame : mutateFrame(request.frame, random);
      });
      await connection.send(Buffer.concat(frames));
      target.count('mutated frames', frames.length);
      await connection.frame(2);
    }
    if (random(4) === 0) connection.reset();
  },
};
