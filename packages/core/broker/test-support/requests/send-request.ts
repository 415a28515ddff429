// Sends a request that is built from only the relevant fields. All other fields get their schema defaults.
import assert from 'node:assert/strict';
import type { Codec } from '@moldau/protocol';
import {
  getStruct,
  interpretDefault,
  loadGeneratedCodecs,
  type StructSchema,
  type StructValue,
} from '@moldau/protocol/test-support';
import type { SimulatedClient } from '../simulation/simulated-client.ts';

const generated = new Map((await loadGeneratedCodecs()).map((entry) => [entry.message.name, entry]));

/** Anything that can send a request. */
export type RequestSender = Pick<SimulatedClient, 'request'>;

/** A deeply partial message. */
export type Fields<T> = T extends Uint8Array | string | number | boolean | null
  ? T
  : T extends readonly (infer E)[]
    ? readonly Fields<E>[]
    : { readonly [K in keyof T]?: Fields<T[K]> };

export function sendRequest<Request, Response>(
  client: RequestSender,
  request: Codec<Request>,
  response: Codec<Response>,
  fields: Fields<NoInfer<Request>>,
  version: number = request.highestVersion,
): Promise<Response> {
  return client.request(
    request,
    response,
    buildMessage(request.name, fields as Record<string, unknown>) as Request,
    version,
  );
}

/** Sends a request of the API called `api` (such as `Fetch`), and returns the error codes in its response. */
export async function sendForErrorCodes(
  client: RequestSender,
  api: string,
  fields: Readonly<Record<string, unknown>>,
): Promise<number[]> {
  const message = buildMessage(`${api}Request`, fields);
  const [request, response] = [generated.get(`${api}Request`)!, generated.get(`${api}Response`)!];
  return errorCodesIn(await client.request(request.codec, response.codec, message));
}

/**
 * Builds the message called `name` (such as `FetchRequest`) from the given fields. Throws on an unknown
 * field.
 */
export function buildMessage(name: string, fields: Readonly<Record<string, unknown>>): StructValue {
  const root = generated.get(name)?.message.root;
  assert(root !== undefined, `unknown message ${name}`);
  return buildStruct(root, fields);
}

function buildStruct(
  struct: StructSchema,
  { unknownTaggedFields, ...fields }: Readonly<Record<string, unknown>>,
): StructValue {
  const unknown = Object.keys(fields).filter((key) => !struct.fields.some((field) => field.name === key));
  assert.deepEqual(unknown, [], `unknown fields in ${struct.name}`);
  const value = (unknownTaggedFields === undefined ? {} : { unknownTaggedFields }) as StructValue;
  for (const field of struct.fields) {
    const item = fields[field.name];
    if (item === undefined) {
      value[field.name] = interpretDefault(field);
      continue;
    }
    const nested = getStruct(field.type);
    if (nested === null || item === null) value[field.name] = item;
    else if (Array.isArray(item))
      value[field.name] = item.map((element) => buildStruct(nested, element as Record<string, unknown>));
    else value[field.name] = buildStruct(nested, item as Record<string, unknown>);
  }
  return value;
}

/** Returns every error code in a response, at any depth. */
export function errorCodesIn(value: unknown): number[] {
  if (Array.isArray(value)) return value.flatMap(errorCodesIn);
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return [];
  return Object.entries(value).flatMap(([key, item]) =>
    /^(errorCode|partitionErrorCode|topicConfigErrorCode)$/.test(key) ? [item as number] : errorCodesIn(item),
  );
}
