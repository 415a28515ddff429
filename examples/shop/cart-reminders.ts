// Reminds a visitor who has put something into the cart and has not paid.
//
//   clicks ── cart ──> schedule or replace the visitor's reminder ──> reminders ──> worker
//          ── pay ───> cancel it

import { json, type Kafka, topic } from '@moldau/client';
import { isShopEvent, parseEvent } from './shop-event.ts';

export interface Reminder {
  readonly visitor: string;
  readonly product: string;
}

interface ReminderOptions {
  readonly delayMs: number;
  /** A real shop sends a mail here. If it throws, the reminder is retried. */
  readonly remind: (reminder: Reminder) => unknown;
}

const reminders = topic('reminders', { value: json<Reminder>() });

/** Runs until the client is closed. */
export async function runCartReminders(kafka: Kafka, { delayMs, remind }: ReminderOptions): Promise<void> {
  if (!(await kafka.admin.topics.list()).some(({ name }) => name === reminders.name))
    await kafka.admin.topics.create({ topic: reminders.name, partitions: 1 });
  await kafka.admin.configs.alter({
    type: 'group',
    name: 'mailers',
    set: { 'share.auto.offset.reset': 'earliest', 'share.isolation.level': 'read_committed' },
  });
  const producer = kafka.producer();
  await Promise.all([
    kafka.consumer({ group: 'carts', topics: ['clicks'], from: 'earliest' }).run({
      async handler({ value, timestamp }) {
        const event = parseEvent(value);
        if (!isShopEvent(event)) return;
        const { step, visitor, product } = event;
        const scheduleId = `cart-${visitor.toWellFormed()}`;
        const deliverAt = timestamp + delayMs;
        if (step === 'pay') await producer.cancelSchedule(reminders, scheduleId);
        // An old click has no reminder, because its payment can still be ahead of this consumer.
        else if (step === 'cart' && deliverAt > Date.now())
          await producer.send(reminders, { value: { visitor, product }, deliverAt, scheduleId });
      },
    }),
    kafka.shareConsumer({ group: 'mailers', topics: [reminders] }).run({
      concurrency: 4,
      handler: ({ value }) => remind(value),
    }),
  ]);
}
