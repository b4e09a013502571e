import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.Arrays;
import org.eclipse.paho.mqttv5.client.IMqttToken;
import org.eclipse.paho.mqttv5.client.MqttAsyncClient;
import org.eclipse.paho.mqttv5.client.MqttCallback;
import org.eclipse.paho.mqttv5.client.MqttConnectionOptions;
import org.eclipse.paho.mqttv5.client.MqttDisconnectResponse;
import org.eclipse.paho.mqttv5.client.persist.MemoryPersistence;
import org.eclipse.paho.mqttv5.common.MqttException;
import org.eclipse.paho.mqttv5.common.MqttMessage;
import org.eclipse.paho.mqttv5.common.packet.MqttProperties;

/** PahoJava with the library for MQTT 5. */
class PahoJava5 extends PahoJava implements MqttCallback {
    private final MqttAsyncClient client;

    PahoJava5() throws MqttException {
        client = new MqttAsyncClient(URL, CLIENT_ID, new MemoryPersistence());
    }

    @Override
    void connect() throws MqttException {
        var options = new MqttConnectionOptions();
        options.setUserName("app");
        options.setPassword("secret".getBytes(UTF_8));
        options.setWill(STATUS_TOPIC, new MqttMessage(OFFLINE, 1, true, new MqttProperties()));
        options.setAutomaticReconnect(reconnects);
        if (PERSISTENT) {
            options.setCleanStart(false);
            options.setSessionExpiryInterval(3600L);
        }
        client.setCallback(this);
        client.connect(options).waitForCompletion();
    }

    @Override
    void publish(String topic, int qos, byte[] payload, boolean retain) throws MqttException {
        client.publish(topic, payload, qos, retain);
    }

    @Override
    void subscribe(String filter) throws MqttException {
        client.subscribe(filter, QOS);
    }

    @Override
    public void connectComplete(boolean reconnect, String uri) {
        onConnect();
    }

    @Override
    public void disconnected(MqttDisconnectResponse response) {
        onConnectionLost(response);
    }

    @Override
    public void mqttErrorOccurred(MqttException e) {
        System.out.println("error " + e);
    }

    @Override
    public void messageArrived(String topic, MqttMessage message) {
        onMessage(message.getPayload());
    }

    @Override
    public void deliveryComplete(IMqttToken token) {
        int[] codes = token.getReasonCodes();
        if (codes != null && Arrays.stream(codes).anyMatch(code -> code >= 0x80)) {
            System.out.println("refused");
        }
    }

    @Override
    public void authPacketArrived(int reasonCode, MqttProperties properties) {}
}
