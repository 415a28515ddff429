// Runs the argument in DuckDB, and prints the rows as JSON. The table `clicks` reads standard input.
import { DuckDBConnection } from '@duckdb/node-api';

const connection = await DuckDBConnection.create();
const clicks = "read_ndjson('/dev/stdin', columns = { page: 'varchar', ms: 'bigint' })";
const result = await connection.runAndReadAll(`with clicks as (from ${clicks}) ${process.argv[2]}`);
for (const row of result.getRowObjectsJson()) process.stdout.write(`${JSON.stringify(row)}\n`);
