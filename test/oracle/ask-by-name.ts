// Sends requests by API name. Fields that are not given get their defaults.
import type { Codec } from '@moldau/protocol';
import type { Asker } from '@moldau/broker/testing/ask.ts';
import { wholeMessage } from '@moldau/broker/testing/whole-message.ts';
import { generatedCodecs } from '../../packages/protocol/gen/generated-codecs.ts';
import type { StructValue } from '../../packages/protocol/gen/interpreter.ts';

const codecs = new Map((await generatedCodecs()).map(({ message, codec }) => [message.name, codec]));

export const requestCodec = (api: string): Codec<StructValue> =>
  codecs.get(`${api}Request`) as Codec<StructValue>;

/** @param version defaults to the highest version */
export function askByName(
  client: Asker,
  api: string,
  fields: Record<string, unknown>,
  version?: number,
): Promise<StructValue> {
  const request = requestCodec(api);
  const response = codecs.get(`${api}Response`) as Codec<StructValue>;
  return client.request(request, response, wholeMessage(request.name, fields), version);
}
