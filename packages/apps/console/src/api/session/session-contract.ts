// The shapes of the session endpoints.
import { z } from '@hono/zod-openapi';

export const Session = z
  .object({
    user: z.string().nullable().describe('The authenticated user. Null if the console needs no login.'),
    readOnly: z.boolean().describe('Whether the console rejects all changes.'),
    version: z.string().describe("The console's version."),
  })
  .openapi('Session');
export type Session = z.infer<typeof Session>;

export const LoginMethods = z
  .object({
    password: z.boolean().describe('Whether the cluster accepts a user name and password.'),
    oidc: z.boolean().describe('Whether an OpenID Connect provider is configured.'),
  })
  .openapi('LoginMethods');
export type LoginMethods = z.infer<typeof LoginMethods>;

/** The limits keep the session cookie below the 4 KiB that browsers accept. */
export const PasswordLogin = z.strictObject({
  user: z.string().min(1).max(256),
  password: z.string().max(512),
});

/** The values of the `loginError` parameter, with which a failed OIDC login returns to the page. */
export type LoginFailure = 'expired' | 'provider' | 'rejected';
