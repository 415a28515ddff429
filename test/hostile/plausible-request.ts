// Builds a request for any API, with plausible values and one array of a chosen length.
import { requestFrame } from '@moldau/protocol/request-frame.ts';
import type { ApiCodecs } from '../fuzz/random-request.ts';
import type { Arena } from './arena.ts';
import { apiName } from './attacked-api.ts';
import { plausible, type Filling } from './plausible-values.ts';
import { shapedMessage, type FieldPath, type ValueOf } from './request-shape.ts';

export interface Shape {
  readonly api: ApiCodecs;
  readonly version: number;
  /** The array that gets `count` elements. If undefined, every array has one element. */
  readonly array?: FieldPath | undefined;
  readonly count?: number;
  /** Default: distinct. */
  readonly filling?: Filling;
  /** Resource type for the config APIs. Default: topic. */
  readonly resourceType?: number;
  /** Overrides field values. Returns undefined to keep the plausible value. */
  readonly given?: ValueOf;
}

export function plausibleRequest(arena: Arena, shape: Shape): Uint8Array {
  const { api, version, array, count = 1, filling = 'distinct', resourceType = 2, given } = shape;
  const call = arena.nextCall();
  const { world } = arena;
  const usual = plausible({ api: apiName(api), version, target: array, filling, world, call, resourceType });
  const message = shapedMessage(api.request.message, version, array, count, (path, field, index) => {
    const own = given?.(path, field, index);
    return own === undefined ? usual(path, field, index) : own;
  });
  return requestFrame(api.request.codec, message, version, call, 'hostile');
}
