// Sends a valid request a few bytes at a time. The broker must respond normally.
import { Reader } from '@moldau/protocol';
import type { Attack } from '../attack.ts';
import { RawConnection } from '../wire.ts';

export const slowloris: Attack = {
  name: 'slowloris',
  async run(target, random) {
    using connection = await RawConnection.open(target.host, target.port);
    if (connection === undefined) return;
    // ApiVersions v0, which has no body.
    const frame = Buffer.from([0, 0, 0, 14, 0, 18, 0, 0, 0, 0, 0, 7, 0, 4, 0x64, 0x72, 0x69, 0x70]);
    for (let at = 0; at < frame.length;) {
      const size = 1 + random(3);
      await connection.send(frame.subarray(at, at + size));
      await new Promise((resolve) => setTimeout(resolve, random(15)));
      at += size;
    }
    target.count('slowly sent frames');
    const response = await connection.frame();
    if (response === undefined) target.findings.add('a slowly sent request got no response');
    else if (new Reader(response).int32('correlationId') !== 7)
      target.findings.add('a slowly sent request got the wrong response');
  },
};
