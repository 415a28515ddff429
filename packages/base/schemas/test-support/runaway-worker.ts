// A worker program whose jobs never finish. The job "allocate" also fills the heap.

import { serveJobs } from '@moldau/runtime/node/worker-thread';

serveJobs((job: string) => {
  const retained: object[] = [];
  for (;;) if (job === 'allocate') retained.push(Array.from({ length: 1000 }));
});
