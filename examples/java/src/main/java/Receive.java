import java.nio.charset.StandardCharsets;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.MessageExt;

/**
 * Consumes a RocketMQ topic, and prints the messages that MQTT devices published.
 *
 * <pre>mvn -q compile exec:java -Dexec.mainClass=Receive -Dexec.args="127.0.0.1:9876 fleet"</pre>
 */
public class Receive {
    // The request timeout in milliseconds. The default of 3,000 can expire while a JVM is still
    // starting on a busy machine.
    static final int TIMEOUT = 30_000;

    public static void main(String[] args) throws Exception {
        String namesrv = args[0];
        String topic = args[1]; // the first level of the MQTT topics
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer("receive-" + topic);
        consumer.setNamesrvAddr(namesrv);
        consumer.setMqClientApiTimeout(TIMEOUT);
        // A new consumer group starts with the oldest stored message.
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.subscribe(topic, "MQTT_COMMON"); // every message from a device has this tag
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            messages.forEach(Receive::receive);
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start(); // the consumer's threads keep the JVM running
        Runtime.getRuntime().addShutdownHook(new Thread(consumer::shutdown));
    }

    /**
     * Prints a message. The consumer calls this method from several threads. A message may be
     * delivered twice; use getMsgId(), which is the UNIQ_KEY property, to detect duplicates.
     */
    static void receive(MessageExt m) {
        // RocketMQ rejects empty bodies, so an empty payload is stored as a placeholder.
        String payload = "true".equals(m.getProperty("IS_EMPTY_MSG")) ? "" : new String(m.getBody(), StandardCharsets.UTF_8);
        System.out.printf("%s QoS %s: %s%n", m.getProperty("originMqttTopic"), m.getProperty("qosLevel"), payload);
    }
}
