// ACL evaluation, for `moldau acls explain`.

export {
  type AclBinding,
  aclKey,
  AclOperation,
  PatternType,
  PermissionType,
  ResourceType,
} from '../metadata/image/acl-binding.ts';
export { type AuthorizationDecision, Authorizer } from '../security/acls/authorizer.ts';
