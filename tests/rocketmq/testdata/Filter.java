import java.nio.charset.StandardCharsets;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.MessageSelector;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;

/**
 * Prints the first message that matches an SQL92 filter. The arguments are the name server, the
 * topic and the filter.
 */
public class Filter {
    public static void main(String[] args) {
        try {
            CompletableFuture<byte[]> first = new CompletableFuture<>();
            DefaultMQPushConsumer consumer = new DefaultMQPushConsumer("filter-" + args[1]);
            consumer.setNamesrvAddr(args[0]);
            consumer.setMqClientApiTimeout(30_000);
            consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
            consumer.subscribe(args[1], MessageSelector.bySql(args[2]));
            consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
                first.complete(messages.get(0).getBody());
                return ConsumeOrderlyStatus.SUCCESS;
            });
            consumer.start();
            System.out.println("first " + new String(first.get(60, TimeUnit.SECONDS), StandardCharsets.UTF_8));
            System.exit(0); // a clean shutdown of the consumer would take seconds
        } catch (Exception e) {
            e.printStackTrace();
            System.exit(1); // the consumer's threads would otherwise keep the JVM running
        }
    }
}
