// UnregisterController (Kafka 4.4) removes the registration of a decommissioned KRaft controller.
//
// Moldau has no controller registrations. DescribeQuorum reports one broker as the only voter, so the
// responses
// are those of a Kafka cluster with one controller. No request succeeds, so there is no change to audit.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  newUnregisterControllerResponse,
  unregisterControllerRequest,
  unregisterControllerResponse,
  type UnregisterControllerRequest,
  type UnregisterControllerResponse,
} from '@moldau/protocol/generated/unregister-controller.ts';
import { unregisterControllerGuard } from './access/cluster-guards.ts';
import { getControllerId } from './metadata.ts';
import { defineApi } from './services.ts';

export const unregisterController = defineApi<UnregisterControllerRequest, UnregisterControllerResponse>({
  request: unregisterControllerRequest,
  response: unregisterControllerResponse,
guard: unregisterControllerGuard,
  handle: ({ metadata }, _context, { controllerId }) =>
    newUnregisterControllerResponse(
      controllerId === getControllerId(metadata.image)
        ? {
            errorCode: ErrorCode.INVALID_REQUEST,
            errorMessage: 'Controller cannot unregister itself while it is active.',
          }
        : {
            errorCode: ErrorCode.CONTROLLER_ID_NOT_REGISTERED,
            errorMessage: `Controller ID ${controllerId} is not currently registered.`,
          },
    ),
});
