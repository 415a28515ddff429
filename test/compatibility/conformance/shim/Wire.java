package conformance;

import org.apache.kafka.common.message.MetadataRequestData;
import org.apache.kafka.common.protocol.*;
import org.apache.kafka.common.requests.*;

import java.io.*;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.concurrent.TimeUnit;

/** Queries each broker for a topic's metadata. A client would query only one of them. */
public final class Wire {
    private static final short VERSION = 9;

    /** Returns the topic's partitions that have a leader, according to one broker. Empty if unknown. */
    static List<MetadataResponse.PartitionMetadata> ledPartitions(int port, String topic) throws IOException {
        RequestHeader header = new RequestHeader(ApiKeys.METADATA, VERSION, "conformance", 1);
        MetadataRequest request = new MetadataRequest(new MetadataRequestData().setAllowAutoTopicCreation(false)
            .setTopics(List.of(new MetadataRequestData.MetadataRequestTopic().setName(topic))), VERSION);
        try (Socket socket = new Socket("127.0.0.1", port)) {
            socket.setSoTimeout(10_000);
            ByteBuffer body = request.serializeWithHeader(header);
            DataOutputStream out = new DataOutputStream(new BufferedOutputStream(socket.getOutputStream()));
            out.writeInt(body.remaining());
            out.write(body.array(), body.arrayOffset() + body.position(), body.remaining());
            out.flush();
            DataInputStream in = new DataInputStream(socket.getInputStream());
            byte[] frame = new byte[in.readInt()];
            in.readFully(frame);
            MetadataResponse response = (MetadataResponse) AbstractResponse.parseResponse(ByteBuffer.wrap(frame), header);
            return response.topicMetadata().stream().filter(t -> t.topic().equals(topic) && t.error() == Errors.NONE)
                .flatMap(t -> t.partitionMetadata().stream()).filter(p -> p.leaderId.isPresent()).toList();
        }
    }

    /** Waits until every broker reports that many partitions with a leader. 0 waits for the deletion. */
    public static void waitForTopic(List<Integer> ports, String topic, int partitions) throws InterruptedException {
        long end = System.currentTimeMillis() + 30_000;
        for (int port : ports) {
            while (true) {
                String seen;
                try {
                    int n = ledPartitions(port, topic).size();
                    if (n == partitions) break;
                    seen = n + " partitions";
                } catch (IOException e) {
                    seen = e.toString();
                }
                if (System.currentTimeMillis() > end)
                    throw new AssertionError("broker on port " + port + ": topic " + topic + ": wanted " + partitions + " partitions with a leader, got " + seen);
                TimeUnit.MILLISECONDS.sleep(20);
            }
        }
    }
}
