// The tour's text in English and Korean. The screen wraps each `text` and each check.

const en = {
  title: 'A tour of Moldau',
  introduction: `Moldau stores events, such as clicks and payments, for the applications that read them. Its
    server is called a broker. This tour takes about three minutes. It runs real brokers in a temporary
    directory, checks each result, and removes everything at the end.`,
  pause: 'Press Enter to continue, or Ctrl-C to stop.',
  failed: 'The tour has stopped.',
  notRemoved: 'The tour could not remove all of its data.',
  partition: (index: number) => `partition ${index}`,
  empty: '(empty)',
  sent: 'sent',
  kept: 'kept',
  keys: {
    title: 'A key keeps records in order',
    text: `A producer writes each event to a topic, as a record. A topic is split into partitions, so that
      several machines can work on it. Three visitors now browse a shop at the same time. The key of each
      record is its visitor.`,
    check: "Each visitor's records are in one partition, in the order of sending.",
  },
  roundRobin: {
    title: 'Round robin spreads the load',
    text: `If the order does not matter, records need no key. This producer sends nine of them round robin:
      each to the next partition.`,
    check: 'Each partition has three records.',
  },
  waiting: {
    title: 'A consumer waits for the next record',
    text: `A consumer reads a topic. If there is nothing to read, the broker holds its request, and responds
      when a record arrives. Here, the producer is one second late.`,
    consumer: 'consumer',
    producer: 'producer',
    asks: 'asks for a record',
    waits: 'still waits',
    check: 'The consumer has received the record that it waited for.',
  },
  groups: {
    title: 'Two groups read the same records',
    text: `Reading removes nothing. Each application reads as a consumer group, and the broker remembers how
      far each group has come. That position is its offset. The groups "search" and "billing" now read
      the nine visits of step 1.`,
    atFirst: 'at first',
    reads: (group: string) => `${group} reads`,
    legend: '■ read   · not read yet',
    check: (count: number) => `Both groups have received all ${count} records, each at its own pace.`,
  },
  replay: {
    title: 'A group can replay the past',
    text: `Suppose that a bug has damaged the search index. After the fix, we move the offsets of the group
      "search" back to the start, and it reads everything again.`,
    before: 'before',
    moved: 'moved back',
    after: 'read again',
    check: (count: number) => `The group has received the same ${count} records again.`,
  },
  partitions: {
    title: 'More partitions, but never fewer',
    text: `If you run an application several times, its group divides the partitions among them. More
      partitions therefore let more of them work at once. We ask for five instead of three, and then for two.
      Stored records never move, so a partition cannot be removed. A key's new records can get another
      partition, so start with enough.`,
    grown: 'The topic has five partitions, and no record has moved.',
    rejected: 'The broker has rejected the request for two.',
  },
  byTime: {
    title: 'Retention by time',
    text: `A topic's retention says when the broker deletes records, whether or not they were read. This topic
      keeps them for 7 days (retention.ms). We send six records with dates in the past.`,
    age: 'age in days',
    check: 'The broker has deleted exactly the records that are older than 7 days.',
  },
  bySize: {
    title: 'Retention by size',
    text: 'This topic keeps 8 KB for each partition (retention.bytes). We send 20 records of 1 KB.',
    check: 'The broker has deleted the oldest records, and has kept the newest 8 KB.',
  },
  archive: {
    title: 'From clicks to an archive and a chart',
    text: `Connectors move records into and out of topics. The file examples/tour/moldau.yaml declares two. One
      receives clicks over HTTP. The other copies them to an archive, which keeps them for years. We send
      clicks, empty the topic, and then count them with SQL. This takes about ten seconds.`,
    pipeline: 'HTTP ──► collector ──► topic "clicks" ──► archive ──► SQL',
    check: (count: number) => `The topic is empty, and the archive has all ${count} clicks.`,
  },
  kill: {
    title: 'A killed broker has lost nothing',
    text: `The broker confirms a record only when it is on disk. We kill its process while a producer is
      sending payments, start it again, and look for each confirmed payment.`,
    confirmed: 'confirmed',
    dead: 'The broker dies without a shutdown.',
    found: 'after the restart',
    check: (count: number) => `All ${count} confirmed payments are there.`,
  },
  failover: {
    title: 'A cluster survives the loss of a broker',
    text: `The brokers of a cluster store their records in PostgreSQL. We start three, and each serves one
      partition. While a producer and a consumer are running, we kill one of them. This takes about
      15 seconds.`,
    skipped: `This step is skipped, because PostgreSQL is not installed. Install version 13 or later, or name a
      server on which the tour may create a temporary database:`,
    broker: 'broker',
    legend: '█ the consumer receives records   · it waits',
    takeover: '→ the partition moves to another broker',
    moved: 'Another broker has taken over the partition of the dead one.',
    check: (count: number) => `The consumer has received all ${count} records, once each and in order.`,
  },
  end: {
    title: (checks: number) => `The end. Checks passed: ${checks}`,
    text: 'Where to go next:',
    next: [
      ['npm start', 'runs a broker that keeps its data'],
      ['npm run example:shop', 'runs a shop with a live dashboard'],
      ['docs/concepts/README.md', 'explains these ideas'],
      ['docs/getting-started.md', 'builds your own project'],
    ],
  },
};

export type Words = typeof en;

const ko: Words = {
  title: 'Moldau 둘러보기',
  introduction: `Moldau는 클릭이나 결제 같은 이벤트를 저장해 두었다가 필요한 애플리케이션에 전달합니다. 그 서버를
    브로커라고 합니다. 둘러보기는 약 3분이 걸립니다. 임시 디렉터리에서 실제 브로커를 실행해 결과를 하나씩
    검사하고, 끝나면 모두 지웁니다.`,
  pause: '계속하려면 Enter, 그만두려면 Ctrl-C를 누르세요.',
  failed: '둘러보기가 중단되었습니다.',
  notRemoved: '둘러보기의 데이터를 모두 지우지 못했습니다.',
  partition: (index) => `파티션 ${index}`,
  empty: '(비어 있음)',
  sent: '보낸 레코드',
  kept: '남은 레코드',
  keys: {
    title: '키는 레코드의 순서를 지킵니다',
    text: `프로듀서는 이벤트를 레코드로 만들어 토픽에 씁니다. 토픽은 여러 머신이 나누어 처리할 수 있도록
      파티션으로 나뉩니다. 지금 방문자 세 명이 동시에 쇼핑몰을 둘러봅니다. 각 레코드의 키는 방문자입니다.`,
    check: '방문자마다 레코드가 한 파티션에, 보낸 순서대로 저장되었습니다.',
  },
  roundRobin: {
    title: '라운드 로빈은 부하를 나눕니다',
    text: `순서가 중요하지 않다면 키가 없어도 됩니다. 이 프로듀서는 레코드 아홉 개를 라운드 로빈으로, 즉
      파티션을 차례로 돌아가며 보냅니다.`,
    check: '파티션마다 레코드가 세 개씩 있습니다.',
  },
  waiting: {
    title: '컨슈머는 다음 레코드를 기다립니다',
    text: `컨슈머는 토픽을 읽습니다. 읽을 것이 없으면 브로커는 요청을 붙잡아 두었다가 레코드가 도착할 때
      응답합니다. 여기서는 프로듀서가 1초 늦게 보냅니다.`,
    consumer: '컨슈머',
    producer: '프로듀서',
    asks: '레코드를 요청합니다',
    waits: '계속 기다립니다',
    check: '컨슈머가 기다리던 레코드를 받았습니다.',
  },
  groups: {
    title: '두 그룹이 같은 레코드를 읽습니다',
    text: `읽어도 레코드는 사라지지 않습니다. 애플리케이션은 저마다 컨슈머 그룹으로 읽고, 브로커는 그룹마다
      어디까지 읽었는지 기억합니다. 이 위치가 오프셋입니다. 이제 "search"와 "billing" 그룹이 1단계의 방문 기록
      아홉 개를 읽습니다.`,
    atFirst: '처음',
    reads: (group) => `${group} 그룹이 읽은 뒤`,
    legend: '■ 읽음   · 아직 읽지 않음',
    check: (count) => `두 그룹 모두 각자의 속도로 레코드 ${count}개를 전부 받았습니다.`,
  },
  replay: {
    title: '그룹은 과거를 다시 읽을 수 있습니다',
    text: `버그 때문에 검색 인덱스가 망가졌다고 해 봅시다. 버그를 고친 뒤 "search" 그룹의 오프셋을 처음으로
      되돌리면, 그룹은 모든 레코드를 다시 읽습니다.`,
    before: '되돌리기 전',
    moved: '되돌린 뒤',
    after: '다시 읽은 뒤',
    check: (count) => `그룹이 같은 레코드 ${count}개를 다시 받았습니다.`,
  },
  partitions: {
    title: '파티션은 늘릴 수 있지만 줄일 수 없습니다',
    text: `애플리케이션을 여러 개 실행하면 그룹이 파티션을 나누어 줍니다. 그래서 파티션이 많으면 더 많이
      동시에 일할 수 있습니다. 세 개를 다섯 개로 늘린 다음, 두 개로 줄여 봅니다.
      저장된 레코드는 옮겨지지 않으므로 파티션을 없앨 수는 없습니다. 늘린 뒤에는 키의
      파티션이 달라질 수 있으니 처음부터 넉넉히 만드세요.`,
    grown: '파티션이 다섯 개가 되었고, 옮겨진 레코드는 없습니다.',
    rejected: '두 개로 줄이는 요청은 브로커가 거부했습니다.',
  },
  byTime: {
    title: '시간에 따른 보존',
    text: `브로커는 토픽의 보존 설정에 따라, 읽었는지와 상관없이 레코드를 삭제합니다. 이 토픽의 보존 기간은
      7일(retention.ms)입니다. 과거 날짜를 붙인 레코드 여섯 개를 보냅니다.`,
    age: '지난 날수',
    check: '브로커가 7일이 지난 레코드만 삭제했습니다.',
  },
  bySize: {
    title: '크기에 따른 보존',
    text: '이 토픽은 파티션마다 8 KB(retention.bytes)를 보존합니다. 1 KB짜리 레코드 20개를 보냅니다.',
    check: '브로커가 오래된 레코드를 삭제하고 최신 8 KB를 남겼습니다.',
  },
  archive: {
    title: '클릭에서 아카이브와 차트까지',
    text: `커넥터는 레코드를 토픽으로 들여오거나 토픽에서 내보냅니다. examples/tour/moldau.yaml 파일에는 커넥터가
      두 개 있습니다. 하나는 HTTP로 클릭을 받고, 다른 하나는 몇 년씩 보관하는 아카이브로 복사합니다. 클릭을
      보내고 토픽을 비운 다음, SQL로 클릭 수를 셉니다. 10초쯤 걸립니다.`,
    pipeline: 'HTTP ──► 수집기 ──► "clicks" 토픽 ──► 아카이브 ──► SQL',
    check: (count) => `토픽은 비었지만 아카이브에는 클릭 ${count}개가 모두 있습니다.`,
  },
  kill: {
    title: '브로커를 강제 종료해도 잃는 것이 없습니다',
    text: `브로커는 레코드를 디스크에 기록한 뒤에만 응답합니다. 프로듀서가 결제를 보내는 도중에 브로커 프로세스를
      강제 종료하고, 다시 시작한 뒤 응답받은 결제를 하나씩 찾아봅니다.`,
    confirmed: '응답받은 결제',
    dead: '브로커가 종료 절차 없이 멈춥니다.',
    found: '재시작한 뒤',
    check: (count) => `응답받은 결제 ${count}건이 모두 남아 있습니다.`,
  },
  failover: {
    title: '클러스터는 브로커를 잃어도 계속 동작합니다',
    text: `클러스터의 브로커는 레코드를 PostgreSQL에 저장합니다. 브로커 세 개를 시작해 파티션을 하나씩 맡깁니다.
      프로듀서와 컨슈머가 동작하는 동안 그중 하나를 강제 종료합니다. 15초쯤 걸립니다.`,
    skipped: `PostgreSQL이 설치되어 있지 않아 이 단계는 건너뜁니다. 13 이상을 설치하거나, 임시 데이터베이스를
      만들어도 되는 서버를 지정하세요.`,
    broker: '브로커',
    legend: '█ 컨슈머가 레코드를 받음   · 기다림',
    takeover: '→ 파티션이 다른 브로커로 옮겨짐',
    moved: '다른 브로커가 멈춘 브로커의 파티션을 넘겨받았습니다.',
    check: (count) => `컨슈머가 레코드 ${count}개를 모두 한 번씩, 순서대로 받았습니다.`,
  },
  end: {
    title: (checks) => `끝. 통과한 검사: ${checks}개`,
    text: '다음 단계:',
    next: [
      ['npm start', '데이터를 보관하는 브로커를 실행합니다'],
      ['npm run example:shop', '실시간 대시보드가 있는 쇼핑몰을 실행합니다'],
      ['docs/concepts/README.ko.md', '여기서 본 개념을 설명합니다'],
      ['docs/getting-started.ko.md', '직접 프로젝트를 만듭니다'],
    ],
  },
};

export const WORDS = { en, ko };
