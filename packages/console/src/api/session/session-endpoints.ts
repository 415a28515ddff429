// Tells the page who the user is and what the console allows.
import { createRoute } from '@hono/zod-openapi';
import { createEndpoints, type Endpoints, returnsJson } from '../endpoint.ts';
import { Session } from './session-contract.ts';

export function sessionEndpoints(session: Session): Endpoints {
  const endpoints = createEndpoints();
  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/session',
      tags: ['Session'],
      summary: 'Describe the session',
      responses: returnsJson('The session.', Session),
    }),
    (c) => c.json(session, 200),
  );
  return endpoints;
}
