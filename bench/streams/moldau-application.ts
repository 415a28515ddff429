// The workloads of the stream processing benchmark in @moldau/streams. The argument is a `Job` as JSON.
import { connect } from '@moldau/client';
import { streams } from '@moldau/streams';
import { type Click, type Job, jsonTopic, type User } from './workloads.ts';

const job = JSON.parse(process.argv[2]!) as Job;
const { id, stateDirectory, size, gap, grace } = job;
await using kafka = connect({ brokers: [job.broker] });
const app = streams(kafka, { id, stateDirectory });
const output = jsonTopic<object>(id);
const input = app.stream(jsonTopic<Click>(job.clicks));
const keyed = job.workload === 'repartition' ? input.repartition({ name: 'clicks' }) : input;
const clicks = keyed.peek((click) => {
  if (click.id % size === job.mark) process.stdout.write(`${click.id}\n`);
});

// Each `retention` is the default of Kafka Streams.
switch (job.workload) {
  case 'count':
    clicks
      .groupByKey()
      .window({ size, grace, emit: 'final', retention: size + grace })
      .count({ name: 'counts' })
      .toStream()
      .map((count, { key, start }) => ({ key, value: { start, count } }))
      .to(output);
    break;
  case 'join':
  case 'repartition':
    clicks
      .join(app.table(jsonTopic<User>(job.users)), (click, { name }) => ({
        id: click.id,
        page: click.page,
        name,
      }))
      .to(output);
    break;
  case 'session':
    clicks
      .groupByKey()
      .session({ gap, grace, emit: 'final', retention: gap + grace })
      .aggregate({
        name: 'sessions',
        initial: () => ({ clicks: 0, amount: 0 }),
        add: (sum, click) => ({ clicks: sum.clicks + 1, amount: sum.amount + click.amount }),
        merge: (a, b) => ({ clicks: a.clicks + b.clicks, amount: a.amount + b.amount }),
      })
      .toStream()
      .map((sum, { key, start, end }) => ({ key, value: { start, end, ...sum } }))
      .to(output);
    break;
  case 'ten-million':
    clicks
      .groupByKey()
      .count({ name: 'counts' })
      .toStream()
      .mapValues((count) => ({ count }))
      .to(output);
}

process.once('SIGTERM', () => void app.close());
await app.start();
await app.stopped;
