// The titles of the overview's problems, and their messages and remedies in Korean. It also runs in browsers.
//
// The server words a problem in English, and adds its code and its values. The error of another system, such
// as PostgreSQL, is one of those values. It is shown unchanged, so that the operator can search for it.
import type { HealthProblem } from '../../activity/activity-contract.ts';

type Text = readonly [message: string, action: string];

/** By the ID of the check. */
export const PROBLEM_TITLES: Readonly<Record<string, { readonly en: string; readonly ko: string }>> = {
  postgres: { en: 'PostgreSQL is unavailable', ko: 'PostgreSQL을 사용할 수 없습니다' },
  postgres_standby: {
    en: 'A failover of PostgreSQL can lose records',
    ko: 'PostgreSQL 장애 조치 시 레코드가 유실될 수 있습니다',
  },
  postgres_snapshot: {
    en: 'An old snapshot makes PostgreSQL grow',
    ko: '오래된 스냅샷 때문에 PostgreSQL이 커지고 있습니다',
  },
  postgres_capacity: {
    en: 'The cluster is outgrowing PostgreSQL',
    ko: '클러스터가 PostgreSQL의 권장 한도에 가까워졌습니다',
  },
  object_storage: { en: 'Object storage is unavailable', ko: '오브젝트 스토리지를 사용할 수 없습니다' },
  unused_bucket: { en: 'The bucket is not used yet', ko: '버킷을 아직 사용하지 않습니다' },
  lease: { en: 'A lease has expired', ko: '리스가 만료되었습니다' },
  peers: { en: 'Brokers cannot reach each other', ko: '브로커끼리 연결할 수 없습니다' },
  disk_space: { en: 'Disk space is low', ko: '디스크 공간이 부족합니다' },
  offline_partitions: { en: 'Partitions are offline', ko: '오프라인 파티션이 있습니다' },
  gc_backlog: { en: 'Garbage collection is behind', ko: '가비지 컬렉션이 밀려 있습니다' },
  merge_backlog: { en: 'Merging is behind', ko: '병합이 밀려 있습니다' },
  erasure: {
    en: 'The erasure of deleted records is overdue',
    ko: '삭제된 레코드의 영구 삭제가 지연되고 있습니다',
  },
  certificate: { en: 'A certificate is expiring', ko: '인증서가 곧 만료됩니다' },
  identity: { en: "A broker's CA or keys differ", ko: '브로커의 CA 또는 키가 다릅니다' },
  connect: { en: 'The connectors are interrupted', ko: '커넥터가 중단되었습니다' },
  schema_registry: { en: 'The schema registry is unavailable', ko: '스키마 레지스트리를 사용할 수 없습니다' },
  unreachable_brokers: { en: 'A broker is unreachable', ko: '브로커에 연결할 수 없습니다' },
  under_replicated_partitions: {
    en: 'Partitions are under-replicated',
    ko: '복제가 부족한 파티션이 있습니다',
  },
  stalled_group: { en: 'A group is stalled', ko: '정체된 그룹이 있습니다' },
  sink_warning: { en: 'A sink has a warning', ko: '경고가 있는 싱크가 있습니다' },
  source_warning: { en: 'A source has a warning', ko: '경고가 있는 소스가 있습니다' },
  failing_connector: { en: 'A connector is failing', ko: '문제가 있는 커넥터가 있습니다' },
  connect_worker: { en: 'The Connect worker is unavailable', ko: 'Connect 워커를 사용할 수 없습니다' },
  connector: { en: 'A connector has failed', ko: '실패한 커넥터가 있습니다' },
  sink_gap: { en: 'A destination lacks records', ko: '대상에 전달되지 않은 레코드가 있습니다' },
  dead_letters: { en: 'Dead letters are unhandled', ko: '처리하지 않은 데드 레터가 있습니다' },
  retention_waits: { en: 'Retention waits for a sink', ko: '싱크 때문에 레코드 삭제가 미뤄지고 있습니다' },
  stalled_connector: { en: 'A connector is stalled', ko: '정체된 커넥터가 있습니다' },
  backup: { en: 'The backup needs attention', ko: '백업에 문제가 있습니다' },
  fence: { en: 'The node is fenced', ko: '노드가 차단되었습니다' },
  drill: { en: 'The broker is a drill', ko: '브로커가 훈련 모드입니다' },
  process: { en: 'A broker process is down', ko: '브로커 프로세스가 중단되었습니다' },
  stalled_queue: { en: 'A queue is stalled', ko: '정체된 큐가 있습니다' },
};

const RESTORE_CONNECTION =
  '이 머신에서 PostgreSQL로 가는 연결을 복구하세요. 프로세스는 스스로 클러스터에 다시 합류합니다.';
const FREE_SPACE =
  'retention.ms나 retention.bytes를 낮추거나, 레코드나 토픽을 삭제하거나, 볼륨을 늘리세요. 디스크가 가득 찬 상태에서도 가능하며 쓰기는 자동으로 재개됩니다. 데이터 디렉터리의 파일은 삭제하지 마세요.';
const RENEW =
  '인증서 파일을 교체하세요. 재시작하지 않아도 다시 읽습니다. --secure를 쓴다면 "moldau certificates renew"를 실행하세요. "moldau certificates show"에 CA가 만료된다고 나오면 "moldau certificates rotate-ca"로 교체하세요.';
const CHECK_BACKUP =
  '--backup의 위치, 자격 증명, 대역폭을 확인하세요. 브로커가 자동으로 재시도해 따라잡으며 클라이언트에는 영향이 없습니다.';
const DRILL = '커넥터를 실행하지 않고 백업도 쓰지 않습니다.';
const COLLECTS = '수집기 외의 커넥터는 실행하지 않고 백업도 쓰지 않습니다.';
const TAKE_OVER = '이 브로커가 원본을 대체한다면 "moldau takeover"를 실행하세요.';
const SEE_ERROR = '커넥터 페이지에서 오류를 확인하세요.';
const MAY_BUFFER =
  '원래 이보다 긴 간격으로 파일을 내보내는 커넥터가 아니라면 대상 시스템과 워커의 로그를 확인하세요.';
const CHECK_MEMBERS = '멤버의 로그를 확인하세요.';

const cause = (error: string): string => (error === '' ? '' : ` (원인: ${error})`);
const waiting = (lag: string): string => (lag === '' ? '' : ` 대기 중인 레코드는 ${lag}개입니다.`);
const noVacuum = (minutes: string, mib: string): string =>
  `때문에 PostgreSQL이 ${minutes}분 이상 VACUUM을 하지 못했습니다. 저널이 ${mib} MiB로 커졌습니다.`;
const backupState = (error: string, ownerError: string): string =>
  (ownerError === '' ? '' : ' 다른 브로커가 소유권을 넘겨받아도 이 브로커는 알 수 없습니다.') +
  (cause(error) || ' 업로드가 진행 중입니다.');

/** By the code of the problem. The parameters are its values. */
export const KOREAN_PROBLEMS: Readonly<Record<string, (...values: string[]) => Text>> = {
  postgres: (error) => [
    `PostgreSQL에 커밋할 수 없습니다.${cause(error)}`,
    'PostgreSQL, 남은 공간, 동기 스탠바이, 네트워크 경로를 확인하세요. 브로커는 자동으로 다시 연결하므로 재시작하지 마세요.',
  ],
  postgres_standby: () => [
    '모든 커밋을 가진 동기 스탠바이가 없어, PostgreSQL 장애 조치 시 확인 응답을 보낸 레코드가 유실될 수 있습니다.',
    'synchronous_standby_names에 물리 스탠바이를 지정하세요. 제공 업체가 스토리지를 복제한다면 moldau.cluster.replicated.storage=true를 설정하세요.',
  ],
  'postgres_snapshot.session': (pid, minutes, mib) => [
    `pid ${pid} 세션 ${noVacuum(minutes, mib)}`,
    `PostgreSQL의 디스크 공간이 충분하면 끝날 때까지 기다리고, 아니면 "select pg_terminate_backend(${pid})"를 실행하세요.`,
  ],
  'postgres_snapshot.prepared_transaction': (name, minutes, mib) => [
    `pg_prepared_xacts의 ${name} 트랜잭션 ${noVacuum(minutes, mib)}`,
    '트랜잭션의 소유자가 COMMIT PREPARED나 ROLLBACK PREPARED로 끝내도록 하세요.',
  ],
  'postgres_snapshot.slot': (name, minutes, mib) => [
    `${name} 복제 슬롯 ${noVacuum(minutes, mib)}`,
    '이 슬롯의 스탠바이에서 오래 걸리는 쿼리를 끝내세요. 스탠바이가 완전히 없어졌다면 슬롯을 삭제하세요.',
  ],
  'postgres_snapshot.standby': (pid, minutes, mib) => [
    `pg_stat_replication의 pid ${pid} 스탠바이 ${noVacuum(minutes, mib)}`,
    '그 스탠바이에서 오래 걸리는 쿼리를 끝내거나 hot_standby_feedback을 끄세요.',
  ],
  postgres_capacity: (size, rate, maxSize, maxRate) => [
    `PostgreSQL에 레코드 ${size} GB가 저장되어 있고 ${rate} MB/s로 기록되고 있습니다. 버킷이 없는 클러스터의 권장 한도는 ${maxSize} GB, ${maxRate} MB/s입니다.`,
    '롤링 재시작으로 --bucket을 추가하세요. 아니면 보존 기간을 줄이거나 레코드를 압축하세요.',
  ],
  object_storage: (error) => [
    `오브젝트 스토리지를 사용할 수 없습니다.${cause(error)}`,
    '오브젝트 스토리지, 네트워크 경로, 브로커의 자격 증명을 확인하세요. 브로커는 자동으로 재시도합니다.',
  ],
  unused_bucket: (hosts) => [
    `${hosts}의 브로커에 버킷이 없거나 다른 버킷이 지정되어 있어 아직 버킷을 사용하지 않습니다.`,
    '해당 브로커를 같은 --bucket으로 하나씩 재시작하세요.',
  ],
  'lease.expired': () => [
    'PostgreSQL에서 갱신하지 못해 이 프로세스의 리스가 만료되었습니다.',
    RESTORE_CONNECTION,
  ],
  'lease.removed': () => [
    '이 프로세스의 리스가 만료되어 다른 브로커가 파티션을 넘겨받았습니다.',
    RESTORE_CONNECTION,
  ],
  peers: (count, addresses) => [
    `이 프로세스가 브로커 ${count}개에 연결하지 못합니다: ${addresses}. 양쪽 브로커에 걸친 트랜잭션, 큐, 예약은 대기합니다.`,
    '브로커 간 리스너에서 모든 브로커가 서로 연결할 수 있게 하고 advertised.listeners의 주소를 확인하세요. 브로커는 자동으로 다시 연결합니다.',
  ],
  gc_backlog: (minutes) => [
    `가비지 컬렉션이 ${minutes}분째 밀려 있어 삭제된 레코드가 버킷에 남아 있습니다.`,
    '로그에서 storage.gc_failed를 찾고 브로커에 오브젝트 삭제 권한이 있는지 확인하세요. 대량으로 삭제한 직후라면 기다리세요.',
  ],
  merge_backlog: (percent) => [
    `밀린 병합이 프로듀서의 속도를 늦추는 한도의 ${percent}%에 이르렀습니다.`,
    '로그에서 storage.merge_failed를 찾으세요. 병합이 성공하고 있다면 브로커를 추가하거나 메모리를 늘리세요.',
  ],
  erasure: (minutes) => [
    `삭제된 레코드를 버킷에서 영구 삭제하는 작업이 ${minutes}분 늦어졌습니다.`,
    '각 브로커의 로그에서 storage.erasure_failed를 찾으세요. 실패가 없다면 브로커를 추가하세요. 프로세스 하나는 오브젝트를 한 번에 하나씩 다시 씁니다.',
  ],
  'disk_space.low': (free, total) => [
    `데이터 디렉터리의 디스크가 ${total} MiB 중 ${free} MiB만 남았습니다.`,
    FREE_SPACE,
  ],
  'disk_space.full': () => ['데이터 디렉터리의 디스크가 가득 차서 쓰기 요청을 거부합니다.', FREE_SPACE],
  offline_partitions: (count, names) => [
    `${names} 등 파티션 ${count}개가 오프라인입니다.`,
    '로그에서 원인을 찾으세요. 파일 접근 문제라면 해결한 뒤 1분 안에 파티션이 복구됩니다. 장치 오류였다면 브로커를 재시작하세요. 손상된 파일은 브로커가 백업에서 복구합니다. 복구되지 않는 파일은 "moldau doctor"로, 중지된 브로커는 "moldau cluster status"로 확인합니다.',
  ],
  'offline_partitions.doubt': (count, names) => [
    `${names} 등 파티션 ${count}개가 오프라인입니다. PostgreSQL 장애 조치로 최신 레코드가 유실되었을 수 있습니다.`,
    '그 레코드 없이 서비스를 재개하려면 "moldau takeover --cluster URL --accept-data-loss"를 실행하세요.',
  ],
  identity: (difference) => [
    `브로커의 CA나 키가 클러스터의 것과 다릅니다.${cause(difference)}`,
    '모든 브로커에 같은 CA와 키를 배포하세요. 클러스터의 CA와 키는 "moldau cluster identity"로 확인합니다.',
  ],
  'certificate.expiring': (listener, time) => [
    `${listener} 리스너의 인증서 또는 CA가 ${time}에 만료됩니다.`,
    RENEW,
  ],
  'certificate.expired': (listener, time) => [
    `${listener} 리스너의 인증서 또는 CA가 ${time}에 만료되었습니다.`,
    RENEW,
  ],
  schema_registry: (error) => [
    `스키마 레지스트리를 사용할 수 없습니다.${cause(error)}`,
    '레지스트리의 토픽을 복원하거나 바로잡되 삭제하지는 마세요. 레지스트리는 자동으로 복구됩니다.',
  ],
  connect: (error) => [
    `커넥터 실행이 중단되었습니다.${cause(error)}`,
    '로그에서 원인을 찾으세요. 커넥터 때문에 워커가 종료된다면 그 커넥터를 일시 정지하거나 고치세요.',
  ],
  connector: (count, names) => [
    `${names} 등 커넥터 ${count}개가 실패했거나 테이블 하나의 처리를 보류했습니다.`,
    '"moldau connect status"로 원인을 찾아 해결한 뒤 "moldau connect restart NAME"을 실행하세요.',
  ],
  stalled_connector: (name, hours) => [
    `${name} 커넥터에 처리할 작업이 있지만 진행이 없습니다.` +
      (hours === ''
        ? ''
        : ` 대기 중인 레코드는 보존 기간이 끝나는 ${hours === '0' ? '1시간 안에' : `${hours}시간 뒤에`} 삭제될 수 있습니다.`),
    '"moldau connect status"로 원인을 찾으세요. 싱크에 시간이 더 필요하면 토픽의 retention.ms를 늘리고, retention.bytes가 설정되어 있다면 함께 늘리세요.',
  ],
  sink_gap: (name, partition, first, last, count) => [
    `${name} 커넥터가 전달하기 전에 ${partition}의 오프셋 ${first}~${last} 범위에서 레코드가 삭제되었습니다. 누락이 있는 파티션: ${count}개.`,
    `사본이 있으면 레코드를 다시 보내세요. 그런 다음 "moldau connect accept-gaps ${name}" 명령을 실행하세요.`,
  ],
  dead_letters: (name, topic, count) => [
    `${topic} 토픽에 ${name} 커넥터의 처리하지 않은 데드 레터가 ${count}개 있습니다.`,
    `컨슈머 그룹으로 재처리하세요. 만료되도록 두려면 "moldau connect accept-gaps ${name}" 명령을 실행하세요.`,
  ],
  retention_waits: (name, topic) => [
    `${topic} 토픽은 디스크가 거의 찰 때까지 ${name} 커넥터를 기다리며, 보존 기간이 지난 레코드를 삭제하지 않습니다.`,
    `커넥터를 고치거나 재개하거나 삭제하세요. 데드 레터가 있으면 처리하세요. 더 이상 없는 커넥터라면 "moldau connect release ${name}" 명령을 실행하세요. 삭제 기한을 정하려면 토픽의 retention.ms를 설정하세요.`,
  ],
  'backup.dropped': () => [
    '백업하던 데이터인데 브로커가 --backup 없이 실행 중입니다. 새 레코드는 백업되지 않습니다.',
    '이전의 --backup을 지정해 브로커를 다시 시작하세요. 백업을 그만두려면 "moldau takeover"를 실행하세요.',
  ],
  'backup.damaged': (damage, error) => [
    `백업이 손상되었습니다. (${damage})${cause(error) || ' 새 전체 복사가 진행 중입니다.'}`,
    '수명 주기 규칙처럼 저장소를 바꾸는 원인을 찾으세요. 백업은 브로커가 복구합니다.',
  ],
  'backup.full_copy': (error) => [
    `백업은 최신이지만 다음 전체 복사가 실패해 오래된 백업이 만료되지 않습니다.${cause(error)}`,
    '원인을 해결하세요. 브로커가 자동으로 재시도하며 클라이언트에는 영향이 없습니다.',
  ],
  'backup.unread': (error) => [
    `브로커가 읽을 수 없는 파티션을 제외하고 백업을 계속하고 있습니다.${cause(error)}`,
    '해당 파티션을 복구하세요. 그 전에 복원하면 이 파티션의 최신 레코드가 빠집니다.',
  ],
  'backup.old': (error, ownerError, seconds) => [
    `백업의 최신 복원 시점이 ${seconds}초 전입니다.${backupState(error, ownerError)}`,
    CHECK_BACKUP,
  ],
  'backup.no_point': (error, ownerError) => [
    `브로커가 시작된 뒤 백업에 복원 시점이 저장되지 않았습니다.${backupState(error, ownerError)}`,
    CHECK_BACKUP,
  ],
  fence: () => [
    '이전을 위한 전환 중이라 이 노드는 애플리케이션의 요청을 받지 않습니다.',
    '이 상태가 계속되면 "moldau mirror status NAME"으로 노드가 무엇을 기다리는지 확인하세요.',
  ],
  'drill.restored': () => [`백업에서 복원한 브로커라서 훈련 모드로 동작합니다. ${DRILL}`, TAKE_OVER],
  'drill.moved': () => [
    `데이터 디렉터리가 옮겨진 것인지 복사된 것인지 백업으로 확인할 수 없어 훈련 모드로 동작합니다. ${COLLECTS}`,
    '실행 중인 다른 사본이 없다면 "moldau takeover"를 실행하세요.',
  ],
  'drill.behind': () => [
    `데이터 디렉터리에 없는 변경 사항이 백업에 있어 훈련 모드로 동작합니다. ${COLLECTS}`,
    '복원하면 더 많은 데이터를 되찾습니다. 이 브로커가 원본을 대체한다면 빈 데이터 디렉터리에 "moldau restore"를 실행하세요. 여기서 소유권을 넘겨받을 때 버려지는 레코드는 "moldau takeover --dry-run"으로 확인할 수 있습니다.',
  ],
  'drill.copied': () => [`원본이 실행 중일 수 있는 복사본이라서 훈련 모드로 동작합니다. ${DRILL}`, TAKE_OVER],
  'drill.replaced': () => [
    `데이터의 다른 사본이 소유자가 되어 훈련 모드로 동작합니다. 애플리케이션의 요청을 받지 않으며, ${DRILL}`,
    '소유자 브로커를 사용하고, 이 브로커는 중지하세요. 소유자를 잃었다면 "moldau restore"로 더 새로운 레코드를 되찾을 수 있습니다. 그 레코드를 버리려면 "moldau takeover"를 실행하세요.',
  ],
  process: () => [
    '브로커 프로세스 하나가 응답하지 않거나 종료 또는 재시작 중입니다.',
    '로그에서 원인을 찾으세요. 프로세스는 슈퍼바이저가 자동으로 재시작합니다.',
  ],
  unreachable_brokers: () => [
    '등록된 브로커가 콘솔에 응답하지 않습니다.',
    '프로세스가 실행 중인지, 브로커가 알린 주소에 연결할 수 있는지 확인하세요.',
  ],
  'offline_partitions.leaderless': (count) => [
    `리더가 없는 파티션 ${count}개를 읽거나 쓸 수 없습니다.`,
    '이 파티션의 복제본이 있는 브로커를 시작하세요.',
  ],
  under_replicated_partitions: (count) => [
    `파티션 ${count}개의 복제본이 중단되었거나 뒤처졌습니다.`,
    '모든 브로커가 실행 중인지 확인하세요.',
  ],
  'failing_connector.failed': (name, lag) => [
    `${name} 커넥터가 실패했습니다.${waiting(lag)}`,
    `${SEE_ERROR} 해결한 뒤 커넥터를 재시작하세요.`,
  ],
  'failing_connector.stalled': (name, lag) => [
    `${name} 커넥터가 진행하지 못한 채 재시도하고 있습니다.${waiting(lag)}`,
    SEE_ERROR,
  ],
  'failing_connector.never_committed': (name, lag) => [
    `${name} 커넥터가 커밋한 적이 없고 레코드가 2분 넘게 대기 중입니다.${waiting(lag)}`,
    MAY_BUFFER,
  ],
  'failing_connector.not_committing': (name, lag) => [
    `레코드가 대기 중인데도 ${name} 커넥터가 2분 넘게 커밋하지 않았습니다.${waiting(lag)}`,
    MAY_BUFFER,
  ],
  sink_warning: (name) => [
    `${name} 커넥터의 대상 시스템이 토픽과 다를 수 있습니다.`,
    '커넥터의 경고를 확인하고, 데드 레터가 있다면 함께 확인하세요.',
  ],
  source_warning: (name) => [
    `${name} 커넥터의 데이터베이스나 토픽을 확인해야 합니다.`,
    '커넥터의 경고에 원인과 해결 방법이 있습니다.',
  ],
  connect_worker: (error) => [
    `Connect 워커에 보낸 요청이 실패했습니다.${cause(error)}`,
    '이 워커에 있는 커넥터의 상태는 알 수 없습니다.',
  ],
  'stalled_group.stalled': (name, lag, minutes) => [
    `${name} 그룹에 멤버가 있지만 ${minutes}분째 진행이 없습니다.${waiting(lag)}`,
    CHECK_MEMBERS,
  ],
  'stalled_group.uncommitted': (name, lag) => [
    `${name} 그룹에 멤버가 있지만 오프셋을 커밋한 적이 없습니다.${waiting(lag)}`,
    CHECK_MEMBERS,
  ],
  stalled_queue: (name, lag, minutes) => [
    `${name} 큐에 워커가 있지만 ${minutes}분째 진행이 없습니다.${waiting(lag)}`,
    '워커의 로그를 확인하세요.',
  ],
  more_connectors: (count) => [`문제가 있는 커넥터가 ${count}개 더 있습니다.`, '커넥터 목록을 확인하세요.'],
  more_groups: (count) => [`문제가 있는 그룹이 ${count}개 더 있습니다.`, '그룹 목록을 확인하세요.'],
};

/** Returns the message and the remedy. A code from a newer broker has no translation, so it stays English. */
export function describeProblem({ code, values, message, action }: HealthProblem, locale: 'en' | 'ko') {
  const korean = locale === 'ko' ? KOREAN_PROBLEMS[code]?.(...values) : undefined;
  return { text: (korean ?? [message, action]).join(' '), lang: korean === undefined ? 'en' : 'ko' };
}
