// Runs the ACL and delegation token tests of whole-admin.alone.ts against Moldau.
import { after, before } from 'node:test';
import { aclTests } from './whole/acls.ts';
import { startLockedMoldau } from './whole/locked-moldau.ts';
import { Scene } from './whole/scene.ts';
import { tokenTests } from './whole/tokens.ts';

const scene = new Scene(startLockedMoldau);
before(() => scene.open());
after(() => scene.close());

aclTests(scene);
tokenTests(scene);
