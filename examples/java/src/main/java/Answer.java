import java.nio.charset.StandardCharsets;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;

/**
 * Replies to MQTT 5 requests from devices. Each reply goes to the request's response topic, with
 * the request's correlation data.
 *
 * <pre>mvn -q compile exec:java -Dexec.mainClass=Answer -Dexec.args="127.0.0.1:9876 fleet"</pre>
 */
public class Answer {
    // The request timeout in milliseconds. The default of 3,000 can expire while a JVM is still
    // starting on a busy machine.
    static final int TIMEOUT = 30_000;

    public static void main(String[] args) throws Exception {
        String namesrv = args[0];
        String topic = args[1];
        DefaultMQProducer producer = new DefaultMQProducer("answer-" + topic);
        producer.setNamesrvAddr(namesrv);
        producer.setMqClientApiTimeout(TIMEOUT);
        producer.setSendMsgTimeout(TIMEOUT);
        producer.start();
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer("answer-" + topic);
        consumer.setNamesrvAddr(namesrv);
        consumer.setMqClientApiTimeout(TIMEOUT);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        // Only messages from devices have this tag, so the program skips its own replies.
        consumer.subscribe(topic, "MQTT_COMMON");
        consumer.registerMessageListener((MessageListenerConcurrently) (requests, context) -> {
            try {
                for (MessageExt request : requests) {
                    answer(producer, request);
                }
                return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
            } catch (Exception e) {
                e.printStackTrace();
                return ConsumeConcurrentlyStatus.RECONSUME_LATER;
            }
        });
        consumer.start(); // the consumer's threads keep the JVM running
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            consumer.shutdown();
            producer.shutdown();
        }));
    }

    static void answer(DefaultMQProducer producer, MessageExt request) throws Exception {
        String responseTopic = request.getProperty("responseTopic");
        if (responseTopic == null || !responseTopic.startsWith(request.getTopic() + "/")) {
            // The message is not a request, or asks for a reply outside this application's topic.
            return;
        }
        String answer = "answer to " + new String(request.getBody(), StandardCharsets.UTF_8);
        Message m = new Message(request.getTopic(), answer.getBytes(StandardCharsets.UTF_8));
        m.putUserProperty("mqttTopic", responseTopic);
        // The correlation data is either text or, if it is binary, base64-encoded.
        for (String name : new String[] {"correlationData", "correlationDataBase64"}) {
            if (request.getProperty(name) != null) {
                m.putUserProperty(name, request.getProperty(name));
            }
        }
        producer.send(m);
    }
}
