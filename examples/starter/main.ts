// Runs the service until Ctrl-C. connect() reads the address and the credentials from the environment.

import { connect } from '@moldau/client';
import { startApp } from './app.ts';

await using kafka = connect();
await using app = await startApp(kafka, (mail) => console.log('Sending', mail), '.moldau-state');
const interrupted = new Promise((resolve) => process.on('SIGINT', resolve).on('SIGTERM', resolve));
await Promise.race([app.stopped, interrupted]);
