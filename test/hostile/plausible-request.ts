// Builds a request for any API, with plausible values and one array of a chosen length.
import { encodeRequestFrame } from '@moldau/protocol/request-frame.ts';
import type { ApiCodecs } from '../fuzz/random-request.ts';
import type { AttackHarness } from './arena.ts';
import { apiName } from './attacked-api.ts';
import { plausibleValues, type FillMode } from './plausible-values.ts';
import { buildMessage, type FieldPath, type ValueProvider } from './request-shape.ts';

export interface RequestShape {
  readonly api: ApiCodecs;
  readonly version: number;
  /** The array that gets `count` elements. If undefined, every array has one element. */
  readonly array?: FieldPath | undefined;
  readonly count?: number;
  /** Default: distinct. */
  readonly fillMode?: FillMode;
  /** Resource type for the config APIs. Default: topic. */
  readonly resourceType?: number;
  /** Overrides field values. Returns undefined to keep the plausible value. */
  readonly overrides?: ValueProvider;
}

export function plausibleRequest(harness: AttackHarness, shape: RequestShape): Uint8Array {
  const { api, version, array, count = 1, fillMode = 'distinct', resourceType = 2, overrides } = shape;
  const requestId = harness.nextRequestId();
  const { fixture } = harness;
  const defaults = plausibleValues({ api: apiName(api), version, target: array, fillMode, fixture, requestId, resourceType });
  const message = buildMessage(api.request.message, version, array, count, (path, field, index) => {
    const override = overrides?.(path, field, index);
    return override === undefined ? defaults(path, field, index) : override;
  });
  return encodeRequestFrame(api.request.codec, message, version, requestId, 'hostile');
}
