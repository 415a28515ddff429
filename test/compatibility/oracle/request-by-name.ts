// Sends requests by API name. Fields that are not given get their defaults.
import { buildMessage, type RequestSender } from '@moldau/broker/test-support';
import type { Codec } from '@moldau/protocol';
import { loadGeneratedCodecs, type StructValue } from '@moldau/protocol/test-support';

const codecs = new Map((await loadGeneratedCodecs()).map(({ message, codec }) => [message.name, codec]));

export const requestCodec = (api: string): Codec<StructValue> =>
  codecs.get(`${api}Request`) as Codec<StructValue>;

/** @param version defaults to the highest version */
export function requestByName(
  client: RequestSender,
  api: string,
  fields: Record<string, unknown>,
  version?: number,
): Promise<StructValue> {
  const request = requestCodec(api);
  const response = codecs.get(`${api}Response`) as Codec<StructValue>;
  return client.request(request, response, buildMessage(request.name, fields), version);
}
