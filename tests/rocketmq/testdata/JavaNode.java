import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.PullResult;
import org.apache.rocketmq.client.consumer.PullStatus;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.exception.MQBrokerException;
import org.apache.rocketmq.client.impl.MQClientAPIImpl;
import org.apache.rocketmq.client.impl.factory.MQClientInstance;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageAccessor;
import org.apache.rocketmq.common.message.MessageClientIDSetter;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.remoting.protocol.ResponseCode;
import org.apache.rocketmq.remoting.protocol.header.QueryConsumerOffsetRequestHeader;
import org.apache.rocketmq.remoting.protocol.header.UpdateConsumerOffsetRequestHeader;

/**
 * Simulates the RocketMQ side of a Java proxy with RocketMQ's own client, without MQTT. It joins
 * the proxies' consumer group, publishes messages with their properties, reads LMQs, and stores the
 * offsets of clients.
 *
 * The arguments are the name server and the first-level topics. The program prints "ready", and
 * then reads one command per line, with tab-separated fields. It prints "done" after each command.
 *
 * read LMQ
 *     Reads an LMQ from its beginning. Prints the LMQ, originMqttTopic and body of each message.
 * publish TOPIC QOS BODY
 *     Publishes a message as a client of the proxy would.
 * subscribe CLIENT FILTER
 *     Subscribes a persistent session to FILTER, /p2p/CLIENT/ and /retry/CLIENT/. Prints the
 *     client, filter, topic and body of each message, and treats it as acknowledged.
 * park CLIENT TOPIC BODY
 *     Adds a message to the client's retry queue, as if the client had not acknowledged it.
 * disconnect CLIENT
 *     Commits the client's offsets and ends its subscriptions.
 */
public class JavaNode {
    // The request timeout in milliseconds. The default of 3,000 is too short on a busy machine.
    private static final int TIMEOUT = 30_000;
    private static DefaultMQPullConsumer reader;
    private static DefaultMQProducer producer;
    private static MQClientInstance instance;
    private static final Map<String, String> brokers = new TreeMap<>(); // addresses by broker name
    private static final List<Reading> readings = new ArrayList<>();
    private static final LinkedBlockingQueue<String> commands = new LinkedBlockingQueue<>();

    /** A reader's position in one LMQ on one broker. */
    private static class Reading {
        String client; // null for the read command, which has no client
        String filter;
        MessageQueue lmq;
        long offset;
    }

    public static void main(String[] args) throws Exception {
        DefaultMQPushConsumer events = new DefaultMQPushConsumer("CID_RMQ_SYS_mqtt_event");
        events.setNamesrvAddr(args[0]);
        events.setMqClientApiTimeout(TIMEOUT);
        for (int i = 1; i < args.length; i++) {
            events.subscribe(args[i], "*");
        }
        events.registerMessageListener((MessageListenerConcurrently) (list, context) -> ConsumeConcurrentlyStatus.CONSUME_SUCCESS);
        events.start();
        producer = new DefaultMQProducer("GID_LMQ_SEND");
        producer.setNamesrvAddr(args[0]);
        producer.setMqClientApiTimeout(TIMEOUT);
        producer.setSendMsgTimeout(TIMEOUT);
        producer.setVipChannelEnabled(false);
        producer.setRetryTimesWhenSendFailed(0);
        producer.start();
        reader = new DefaultMQPullConsumer("CID_RMQ_SYS_LMQ_PULL");
        reader.setNamesrvAddr(args[0]);
        reader.setMqClientApiTimeout(TIMEOUT);
        reader.start();
        // LMQs have no route, so take the brokers from the route of a first-level topic.
        instance = reader.getDefaultMQPullConsumerImpl().getRebalanceImpl().getmQClientFactory();
        instance.updateTopicRouteInfoFromNameServer(args[1]);
        for (MessageQueue queue : reader.fetchSubscribeMessageQueues(args[1])) {
            brokers.put(queue.getBrokerName(), instance.findBrokerAddressInPublish(queue.getBrokerName()));
        }
        Thread input = new Thread(JavaNode::input);
        input.setDaemon(true);
        input.start();
        say("ready");
        while (true) {
            boolean found = false;
            for (Reading one : readings) {
                found |= pull(one);
            }
            String line = commands.poll(found ? 0 : 20, TimeUnit.MILLISECONDS);
            for (; line != null; line = commands.poll()) {
                command(line.split("\t"));
                say("done");
            }
        }
    }

    private static void input() {
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
        in.lines().forEach(commands::add);
    }

    private static void say(String line) {
        System.out.println(line);
        System.out.flush();
    }

    private static void command(String[] part) throws Exception {
        switch (part[0]) {
            case "read":
                for (String broker : brokers.keySet()) {
                    add(null, part[1], part[1], broker, 0);
                }
                return;
            case "publish":
                publish(part[1], part[2], part[3]);
                return;
            case "park":
                send("mqtt_client_retry", part[2], "1", part[3], lmq("/retry/" + part[1] + "/"));
                return;
            case "subscribe":
                subscribe(part[1], part[2]);
                return;
            case "disconnect":
                for (Reading one : readings) {
                    if (part[1].equals(one.client)) {
                        commit(one);
                    }
                }
                readings.removeIf(one -> part[1].equals(one.client));
                return;
            default:
                throw new IllegalArgumentException(part[0]);
        }
    }

    private static void add(String client, String filter, String lmq, String broker, long offset) {
        Reading one = new Reading();
        one.client = client;
        one.filter = filter;
        one.lmq = new MessageQueue(lmq, broker, 0);
        one.offset = offset;
        readings.add(one);
    }

    /** Returns an LMQ name, like TopicUtils.normalizeTopic and LmqQueueStoreManager. */
    private static String lmq(String queue) {
        if (queue.contains("/") && !queue.endsWith("/")) {
            queue += "/";
        }
        return "%LMQ%" + queue.replace("/", "%");
    }

    /** Sends a message to all matching LMQs, like the Java proxy's PublishProcessor. */
    private static void publish(String topic, String qos, String body) throws Exception {
        String first = topic.substring(0, topic.indexOf('/'));
        Set<String> lmqs = new LinkedHashSet<>();
        String[] level = topic.split("/");
        if (level.length > 2 && level[1].equals("p2p")) {
            lmqs.add(lmq("/p2p/" + level[2] + "/"));
        } else {
            lmqs.add(lmq(topic));
            for (String filter : instance.getMQClientAPIImpl().getKVConfigValue("LMQ", first, TIMEOUT).split(",")) {
                if (matches(filter.split("/"), level)) {
                    lmqs.add(lmq(filter));
                }
            }
        }
        send(first, topic, qos, body, String.join(",", lmqs));
    }

    /** Sends a message with the same properties as LmqQueueStoreManager.putMessage. */
    private static void send(String first, String topic, String qos, String body, String lmqs) throws Exception {
        Message m = new Message(first, "MQTT_COMMON", body.getBytes("UTF-8"));
        MessageClientIDSetter.setUniqID(m);
        put(m, "INNER_MULTI_DISPATCH", lmqs);
        put(m, "originMqttTopic", topic);
        put(m, "qosLevel", qos);
        put(m, "IS_EMPTY_MSG", "false");
        put(m, "retryTimes", "0");
        put(m, "extData", "{\"qosLevel\":\"" + qos + "\"}");
        producer.send(m);
    }

    private static void put(Message m, String name, String value) {
        MessageAccessor.putProperty(m, name, value);
    }

    /** Matches a topic like Trie.getNode, in which '#' also matches its parent level. */
    private static boolean matches(String[] filter, String[] topic) {
        for (int i = 0; i < filter.length; i++) {
            if (filter[i].equals("#")) {
                return topic.length >= i;
            }
            if (i >= topic.length || !filter[i].equals("+") && !filter[i].equals(topic[i])) {
                return false;
            }
        }
        return filter.length == topic.length;
    }

    /** Starts to read at the client's stored offsets, like SessionLoopImpl.addSubscription. */
    private static void subscribe(String client, String filter) throws Exception {
        for (String queue : new String[] {filter, "/p2p/" + client + "/", "/retry/" + client + "/"}) {
            if (readings.stream().anyMatch(one -> client.equals(one.client) && one.filter.equals(queue))) {
                continue;
            }
            for (String broker : brokers.keySet()) {
                add(client, queue, lmq(queue), broker, stored(client, lmq(queue), broker));
            }
        }
    }

    /**
     * Returns the client's stored offset, or the end of the LMQ if there is none. This mirrors
     * LmqOffsetStoreManager.getOffset and SessionLoopImpl.initOffset.
     */
    private static long stored(String client, String lmq, String broker) throws Exception {
        QueryConsumerOffsetRequestHeader header = new QueryConsumerOffsetRequestHeader();
        header.setTopic(lmq);
        header.setConsumerGroup("%LMQ%" + client);
        header.setQueueId(0);
        long offset = Long.MAX_VALUE;
        try {
            offset = api().queryConsumerOffset(brokers.get(broker), header, TIMEOUT);
        } catch (MQBrokerException e) {
            if (e.getResponseCode() != ResponseCode.QUERY_NOT_FOUND) {
                throw e;
            }
        }
        if (offset == Long.MAX_VALUE) {
            offset = api().getMaxOffset(brokers.get(broker), new MessageQueue(lmq, broker, 0), TIMEOUT);
        }
        return offset;
    }

    /** Stores a client's offset, like LmqOffsetStoreManager.save. */
    private static void commit(Reading one) throws Exception {
        UpdateConsumerOffsetRequestHeader header = new UpdateConsumerOffsetRequestHeader();
        header.setTopic(one.lmq.getTopic());
        header.setConsumerGroup("%LMQ%" + one.client);
        header.setQueueId(0);
        header.setCommitOffset(one.offset);
        api().updateConsumerOffset(brokers.get(one.lmq.getBrokerName()), header, TIMEOUT);
    }

    private static MQClientAPIImpl api() {
        return instance.getMQClientAPIImpl();
    }

    private static boolean pull(Reading one) throws Exception {
        PullResult result = reader.pull(one.lmq, "*", one.offset, 32);
        if (result.getPullStatus() != PullStatus.FOUND) {
            return false;
        }
        StringBuilder out = new StringBuilder();
        for (MessageExt m : result.getMsgFoundList()) {
            if (one.client == null) {
                out.append(one.lmq.getTopic());
            } else {
                out.append(one.client).append('\t').append(one.filter);
            }
            out.append('\t').append(m.getUserProperty("originMqttTopic")).append('\t').append(new String(m.getBody(), "UTF-8")).append('\n');
        }
        System.out.print(out);
        System.out.flush();
        one.offset = result.getNextBeginOffset();
        return true;
    }
}
