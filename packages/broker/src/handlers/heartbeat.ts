import {
  heartbeatRequest,
  heartbeatResponse,
  type HeartbeatRequest,
  type HeartbeatResponse,
} from '@moldau/protocol/generated/heartbeat.ts';
import { heartbeatGuard } from './access/group-guards.ts';
import { defineApi } from './services.ts';

export const heartbeat = defineApi<HeartbeatRequest, HeartbeatResponse>({
  request: heartbeatRequest,
  response: heartbeatResponse,
guard: heartbeatGuard,
  handle: (services, context, request) => services.groups.heartbeat(request, context),
});
