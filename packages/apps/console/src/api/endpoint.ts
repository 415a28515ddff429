// What every endpoint shares: its context, and the builders for its OpenAPI description.
import { OpenAPIHono, z } from '@hono/zod-openapi';
import type { Kafka } from '@moldau/client';
import type { Credentials } from '@moldau/http';
import type { Clock } from '@moldau/runtime';
import type { Activity } from '../activity/activity.ts';
import { ApiError } from './api-error.ts';

/** The context of a request, which a handler reads from `c.var`. */
export interface ApiEnv {
  Variables: {
    /**
     * A client that is authenticated as the requesting user. Endpoints reach the cluster only through it, so
     * the broker's ACLs and audit log apply. Key any cache by this object.
     */
    kafka: Kafka;
    /** The name with which the user has authenticated. Undefined if the console needs no login. */
    user: string | undefined;
    /** The user's password or token, for the built-in schema registry. Never send it anywhere else. */
    credentials: Credentials | undefined;
    /**
     * Options for each call to `kafka`. The signal is aborted when the HTTP client disconnects, the console
     * shuts down or the session ends. A streaming response must then end. `kafka` stays open until it has.
     */
    call: { readonly signal: AbortSignal; readonly timeout: number };
    /** Sizes, rates, lag and history, as the requesting user may see them. */
    activity: Activity;
    clock: Clock;
  };
}

export type Endpoints = OpenAPIHono<ApiEnv>;

/** Creates a group of endpoints that responds to invalid input with status 400. */
export function createEndpoints(): Endpoints {
  return new OpenAPIHono<ApiEnv>({
    defaultHook: (result) => {
      if (result.success) return;
      const problems = result.error.issues
        .slice(0, 3)
        .map(({ path, message }) => (path.length === 0 ? message : `${path.join('.')}: ${message}`));
      throw new ApiError(400, 'INVALID_REQUEST', `${problems.join('. ')}.`);
    },
  });
}

const ErrorResponse = z
  .object({
    code: z.string().describe('A Kafka error name, or a code of the console.'),
    message: z.string(),
  })
  .openapi('Error');

const ERROR = { description: 'An error.', content: { 'application/json': { schema: ErrorResponse } } };

/** Describes a required JSON request body. */
export const jsonBody = <Schema extends z.ZodType>(schema: Schema) => ({
  required: true,
  content: { 'application/json': { schema } },
});

/** Describes the responses of an endpoint that returns JSON with status 200. */
export const returnsJson = <Schema extends z.ZodType>(description: string, schema: Schema) => ({
  200: { description, content: { 'application/json': { schema } } },
  default: ERROR,
});

/** Describes the responses of an endpoint that streams one of the media `types`. */
export const returnsStream = (description: string, types: readonly string[], schema: z.ZodType) => ({
  ...returnsJson(description, schema),
  200: { description, content: Object.fromEntries(types.map((type) => [type, { schema }])) },
});

/** The headers of server-sent events. The second keeps nginx from buffering them. */
export const EVENT_STREAM = { 'content-type': 'text/event-stream', 'x-accel-buffering': 'no' };
