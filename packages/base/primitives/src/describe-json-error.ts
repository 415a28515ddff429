// Describes an error of JSON.parse for a log. V8 quotes a part of the text, which in a record can be a
// password or personal data.

/** Returns the error's message without the quoted text. */
export function describeJsonError({ message }: Error): string {
  return message.replace(/^(Unexpected token '.+?'), .*$/s, '$1');
}
