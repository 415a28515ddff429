// Embeds the installed @moldau/server, and requests a page of each service that has its own program.
import { startServer } from '@moldau/server';

const address = { host: '127.0.0.1', port: 0 };
const server = await startServer({ data: 'server-data', listen: address, http: address });
for (const path of ['/', '/connect/connector-plugins', '/schema-registry/subjects']) {
  const response = await fetch(`${server.httpUrl}${path}`);
  await response.text();
  console.log(response.status);
}
await server.close();
