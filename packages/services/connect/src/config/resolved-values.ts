// Hides the values of a connector's placeholders in the errors of its tasks. A worker shows these errors to
// every reader of the REST API, the status topic and the dead-letter topic.
//
// A message often quotes only a part of a value, such as the host of a URL, or quotes it escaped. So each
// word of a value is hidden too, in any case.
//
// Invariant: a masked text contains no word of a value that has at least MIN_WORD_LENGTH characters. The
// exception is a common word that is only a part of a value, and not of the password in a URL.

import { unescape } from 'node:querystring';
import { SECRET_MASK } from '@moldau/primitives/config';

/** Hiding shorter words would make a message unreadable. */
const MIN_WORD_LENGTH = 3;
/** A shorter word is hidden only where it is not a part of another word. */
const MIN_SUBSTRING_LENGTH = 6;
const WORD = /[\p{L}\p{N}]+/gu;
const URL_PASSWORD = /:\/\/[^/:]*:([^/]*)@|password=([^&]*)/gi;
/**
 * Words of both error messages and addresses, as in http://host/schema-registry. Hiding them would make the
 * message unreadable, and the remaining sentence would reveal them anyway.
 */
const COMMON_WORDS = new Set(
  `and are for from has not the with api archive avro aws broker bucket cluster config connect connection
  connector data database elasticsearch error event events export file host http https index jdbc json kafka
  key log moldau name offset offsets opensearch password path port postgres postgresql primary publication
  record records registry replica replication request schema schemas search server service sink slot source
  ssl sslmode store subject secret subjects table tables tls token topic topics url user value version webhook
  worker`.split(/\s+/),
);

/** Returns a function that replaces the `values` in a text with a mask. */
export function createValueMask(values: Iterable<string>): (text: string) => string {
  const forms = listForms(values);
  const passwords = forms.flatMap(findUrlPasswords);
  const secretWords = new Set([
    ...forms.map((form) => form.toLowerCase()),
    ...passwords.flatMap((password) => password.toLowerCase().match(WORD) ?? []),
  ]);
  const words = new Set(
    forms
      .flatMap((form) => form.toLowerCase().match(WORD) ?? [])
      .filter((word) => word.length >= MIN_WORD_LENGTH && (secretWords.has(word) || !COMMON_WORDS.has(word))),
  );
  const substrings = [...forms, ...words].filter((part) => part.length >= MIN_SUBSTRING_LENGTH);
  return (text) =>
    substrings
      .reduce((masked, part) => masked.replaceAll(part, SECRET_MASK), text)
      .replaceAll(WORD, (word) => (words.has(word.toLowerCase()) ? SECRET_MASK : word));
}

/**
 * Returns a function that masks whole secrets, and the last part of one such as `Bearer TOKEN` or
 * `user:password`. It skips a short or common word, which the remaining sentence would reveal.
 */
export function createSecretMask(secrets: readonly string[]): (text: string) => string {
  const forms = listForms(secrets.flatMap((secret) => [secret, secret.split(/[ :]/).at(-1)!])).filter(
    (form) => form.length >= MIN_SUBSTRING_LENGTH && !COMMON_WORDS.has(form),
  );
  return (text) => forms.reduce((masked, form) => masked.replaceAll(form, SECRET_MASK), text);
}

export function findUrlPasswords(text: string): string[] {
  return Array.from(text.matchAll(URL_PASSWORD), ([, inUser, inQuery]) => inUser ?? inQuery!);
}

/** Lists the ways in which a message can quote the values, longest first. */
function listForms(values: Iterable<string>): string[] {
  return [...values]
    .flatMap((value) => [
      value.trim(),
      unescape(value),
      encodeURIComponent(value.toWellFormed()),
      JSON.stringify(value).slice(1, -1),
    ])
    .sort((a, b) => b.length - a.length);
}
