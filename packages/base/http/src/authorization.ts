// Parses the Authorization header: Basic (RFC 7617) and Bearer (RFC 6750).

export type Credentials =
  | { readonly scheme: 'basic'; readonly user: string; readonly password: string }
  | { readonly scheme: 'bearer'; readonly token: string };

/** Returns undefined if the header is missing, is malformed or has another scheme. */
export function parseAuthorization(header = ''): Credentials | undefined {
  const [, scheme, value] = /^(basic|bearer) +([\w.~+/=-]+)$/i.exec(header) ?? [];
  if (scheme === undefined || value === undefined) return undefined;
  if (scheme.toLowerCase() === 'bearer') return { scheme: 'bearer', token: value };
  const text = Buffer.from(value, 'base64').toString();
  const colon = text.indexOf(':');
  if (colon < 0) return undefined;
  return { scheme: 'basic', user: text.slice(0, colon), password: text.slice(colon + 1) };
}
