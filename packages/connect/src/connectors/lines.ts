// Values as lines at the end of one file: the first connector of everybody who learns Kafka Connect, whose settings it takes.

import { appendFile } from 'node:fs/promises';
import { defineSink } from '../connector.ts';
import { text, writablePath } from '../settings/setting.ts';

export const lines = defineSink({
  name: 'lines',
  doc: 'each value as a line at the end of a file; after a crash some lines may be there twice, which `files` avoids',
  otherNames: ['org.apache.kafka.connect.file.FileStreamSinkConnector'],
  settings: { file: writablePath(text('the file, which is created if it is missing')) },
  open: ({ settings }) => ({
    async write(records) {
      const values = records.map(({ value }) => (typeof value === 'string' ? value : JSON.stringify(value)));
      await appendFile(settings.file, values.map((value) => `${value}\n`).join(''));
    },
  }),
});
