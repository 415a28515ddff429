// Builds ACLs for tests.
import {
  AclOperation,
  PatternType,
  PermissionType,
  ResourceType,
  type AclBinding,
} from '../src/acls/acl-binding.ts';

/**
 * Returns an ACL that allows `User:alice` to read the topic `orders` from any host, with `fields` overridden.
 */
export function testAcl(fields: Partial<AclBinding> = {}): AclBinding {
  return {
    resourceType: ResourceType.TOPIC,
    resourceName: 'orders',
    patternType: PatternType.LITERAL,
    principal: 'User:alice',
    host: '*',
    operation: AclOperation.READ,
    permissionType: PermissionType.ALLOW,
    ...fields,
  };
}
