import org.eclipse.paho.client.mqttv3.IMqttDeliveryToken;
import org.eclipse.paho.client.mqttv3.MqttAsyncClient;
import org.eclipse.paho.client.mqttv3.MqttCallbackExtended;
import org.eclipse.paho.client.mqttv3.MqttConnectOptions;
import org.eclipse.paho.client.mqttv3.MqttException;
import org.eclipse.paho.client.mqttv3.MqttMessage;
import org.eclipse.paho.client.mqttv3.persist.MemoryPersistence;

/** PahoJava with the library for MQTT 3. */
class PahoJava3 extends PahoJava implements MqttCallbackExtended {
    private final MqttAsyncClient client;

    PahoJava3() throws MqttException {
        client = new MqttAsyncClient(URL, CLIENT_ID, new MemoryPersistence());
    }

    @Override
    void connect() throws MqttException {
        var options = new MqttConnectOptions();
        options.setUserName("app");
        options.setPassword("secret".toCharArray());
        options.setWill(STATUS_TOPIC, OFFLINE, 1, true);
        options.setAutomaticReconnect(reconnects);
        options.setCleanSession(!PERSISTENT);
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
    public void connectionLost(Throwable cause) {
        onConnectionLost(cause);
    }

    @Override
    public void messageArrived(String topic, MqttMessage message) {
        onMessage(message.getPayload());
    }

    @Override
    public void deliveryComplete(IMqttDeliveryToken token) {}
}
