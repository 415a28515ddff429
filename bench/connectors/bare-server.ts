// The least that a collector must do: it parses each body, and stores nothing. Argument: PORT.
import { createServer } from 'node:http';

createServer((request, response) => {
  const chunks: Buffer[] = [];
  request.on('data', (chunk: Buffer) => chunks.push(chunk));
  request.on('end', () => {
    JSON.parse(Buffer.concat(chunks).toString());
    response.writeHead(204).end();
  });
}).listen(Number(process.argv[2]), '127.0.0.1', () => process.stdout.write('READY\n'));
