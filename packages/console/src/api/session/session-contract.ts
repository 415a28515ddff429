// The shapes of the session endpoints.
import { z } from '@hono/zod-openapi';

export const Session = z
  .object({
    readOnly: z.boolean().describe('Whether the console rejects all changes.'),
    version: z.string().describe("The console's version."),
  })
  .openapi('Session');
export type Session = z.infer<typeof Session>;
