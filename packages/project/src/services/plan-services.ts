// Plans the users and ACLs of a project's services.

import type { Planner } from '../plan/change.ts';

export const planServices: Planner = async () => ({});
