// Decides which URLs in configs are secrets. A token can be anywhere in the path or the query of an HTTP URL,
// and is often a webhook's only credential. It looks like any other text, so the whole URL is a secret.
//
// The console's page uses this module too, so it imports nothing.

/** User info, or a parameter that is named like a secret, in a URL of any scheme or a connection string. */
const CREDENTIALS = /:\/\/[^/]*@|(?:password|pwd|secret|token)=|[?&][\w-]*(?:key|sig|signature)=/i;
/** The configs that hold a URL even if it is malformed, such as one without a scheme. */
const HTTP_URL_NAME = /^http\.(?:api\.)?(?:base\.)?url$/;
/** The configs whose path names a directory or a registry. Their credentials are in other configs. */
const LOCATION_NAME = /^(?:(?:hdfs\.|store\.)?url)$|schema\.registry\.url$/;
/** Confluent's HTTP Sink V2 has the path and the query in a config of their own. */
const PATH_NAME = /^api\d+\.http\.api\.path$/;
/** A segment with a digit, with both cases or of some length is unlike a word of an error message. */
const TOKEN_LIKE = /\d|[a-z][A-Z]|[A-Z]{2}|.{16}/;

/** Returns true if the config's value has a URL that can hold a secret in its user info, path or query. */
export function hasUrlSecret(name: string, value: string): boolean {
  return CREDENTIALS.test(value) || listTargets(name, value).length > 0;
}

/** Lists the parts of a path and a query that a server can quote in an error, as in `Cannot POST /hook`. */
export function listUrlSecrets(name: string, value: string): string[] {
  return listTargets(name, value).flatMap((target) => {
    const [path = '', query = ''] = target.split(/\?(.*)/s);
    const words = target.split(/\$\{[^}]*\}|[/?&=#]/).filter((word) => TOKEN_LIKE.test(word));
    return [...new Set([target, path, ...query.split('&'), ...words])].filter((part) => part.length > 1);
  });
}

/** Returns what follows the host in each URL of a list, unless it cannot hold a secret. */
function listTargets(name: string, value: string): string[] {
  const targets = PATH_NAME.test(name)
    ? [value]
    : value
        .split(/,(?=\s*https?:\/\/)/i)
        .filter((url) => HTTP_URL_NAME.test(name) || /^\s*https?:\/\//i.test(url))
        .map((url) => url.trim().replace(/^(?:[^/?]*\/\/)?(?:\$\{[^}]*\}|[^/?])*/, ''));
  return targets.filter((target) => (LOCATION_NAME.test(name) ? /\?./ : /[^/]/).test(target));
}
