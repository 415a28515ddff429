// Reads a project file, `moldau.yaml`, and makes a cluster match it. The CLI and @moldau/testing use this
// package. It is not a public API.
//
//   file --readProject()--> Project --planProject()--> Plan --applyPlan()--> cluster

export { exportProject } from './export-project.ts';
export { renderJsonSchema } from './file/file-definition.ts';
export { hideSecrets, type Project, ProjectError } from './file/project.ts';
export { readProject } from './file/read-project.ts';
export type { Change, Plan, Target } from './plan/change.ts';
export { applyPlan, planProject } from './plan/plan-project.ts';
