// The program of the thread that runs DuckDB for one query.

import { parentPort, workerData } from 'node:worker_threads';
import { createBlockingProxy, toFailure } from './blocking-calls.ts';
import { Database } from './database.ts';
import type { WorkerData } from './execute-query.ts';
import type { QueryHost } from './query-host.ts';
import { ColumnError, runStatement } from './run-statement.ts';

const { request, ...port } = workerData as WorkerData;
const host = createBlockingProxy<QueryHost>(port);
try {
  await runToEnd();
} catch (error) {
  const { code, message } = toFailure(error);
  host.fail(code, message);
}

async function runToEnd(): Promise<void> {
  try {
    const { rowCount, notices } = await run();
    host.end(rowCount, notices);
  } catch (error) {
    if (!host.restartAfter(error instanceof ColumnError ? error.failure : undefined)) throw error;
    await runToEnd();
  }
}

async function run(): ReturnType<typeof runStatement> {
  const database = await Database.open(request);
  const interrupt = (): void => database.connection.interrupt();
  parentPort?.on('message', interrupt);
  try {
    return await runStatement(database, request, host);
  } finally {
    parentPort?.off('message', interrupt);
    database.close();
  }
}
