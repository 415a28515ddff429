// The shapes of the SQL endpoints.
import { z } from '@hono/zod-openapi';
import { StreamError } from '../records/record-contract.ts';

const int = z.number().int();

export const Query = z
  .strictObject({
    sql: z.string().min(1).max(100_000).describe("One statement in DuckDB's dialect."),
    timeZone: z
      .string()
      .max(100)
      .default('UTC')
      .describe('The IANA time zone of `current_date`, `date_trunc()` and the times in the result.'),
  })
  .openapi('Query');
export type Query = z.infer<typeof Query>;

const Column = z
  .object({
    name: z.string(),
    type: z.string().describe("DuckDB's name of the type."),
    kind: z.enum(['number', 'boolean', 'time', 'json', 'text']),
  })
  .openapi('ResultColumn');

const Notice = z
  .object({
    kind: z.enum(['undecodable', 'misfit', 'missing-records', 'limit']),
    message: z.string(),
    topic: z.string().optional(),
    count: int.optional().describe('The number of affected records.'),
  })
  .openapi('Notice');

const columns = z.array(Column).readonly();
const notices = z.array(Notice).readonly().describe('Why the result may not be exact.');

export const ResultDocument = z
  .object({
    isExact: z.boolean().describe('True if there are no notices.'),
    notices,
    columns,
    rows: z.array(z.record(z.string(), z.unknown())).describe('Numbers have all their digits.'),
  })
  .openapi('QueryResult');

export const QueryEvents = z
  .object({
    progress: z.object({ scannedOffsets: int, totalOffsets: int }),
    columns: z.object({ columns }),
    rows: z
      .object({ rows: z.array(z.array(z.string().nullable()).readonly()).readonly() })
      .describe('Every value is text, so that no parser rounds it.'),
    end: z
      .object({ rowCount: int, scannedOffsets: int, notices })
      .describe('Without this event, the result is incomplete.'),
    error: StreamError,
  })
  .openapi('QueryEvents');
export type QueryEvents = z.infer<typeof QueryEvents>;

/** The events of a query that has ended, merged. */
export type QueryResult = QueryEvents['columns'] & QueryEvents['rows'] & QueryEvents['end'];

export const TableList = z
  .object({
    topics: z.array(z.string()),
    stores: z.array(z.object({ application: z.string(), name: z.string() })),
  })
  .openapi('TableList');
export type TableList = z.infer<typeof TableList>;

export const FirstQuery = z.object({ sql: z.string() });
export type FirstQuery = z.infer<typeof FirstQuery>;
