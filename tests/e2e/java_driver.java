// Drives Java clients for the end-to-end tests, using the protocol of paho_driver.py. The argument
// selects the library: hivemq, paho3 or paho5.

import com.google.gson.Gson;
import com.hivemq.client.internal.mqtt.MqttClientConnectionConfig;
import com.hivemq.client.mqtt.MqttClient;
import com.hivemq.client.mqtt.MqttClientBuilder;
import com.hivemq.client.mqtt.MqttGlobalPublishFilter;
import com.hivemq.client.mqtt.datatypes.MqttQos;
import com.hivemq.client.mqtt.mqtt3.Mqtt3AsyncClient;
import com.hivemq.client.mqtt.mqtt3.message.publish.Mqtt3Publish;
import com.hivemq.client.mqtt.mqtt5.Mqtt5AsyncClient;
import com.hivemq.client.mqtt.mqtt5.message.publish.Mqtt5Publish;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Base64;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import org.eclipse.paho.client.mqttv3.IMqttDeliveryToken;
import org.eclipse.paho.client.mqttv3.MqttCallback;
import org.eclipse.paho.client.mqttv3.MqttConnectOptions;
import org.eclipse.paho.client.mqttv3.persist.MemoryPersistence;
import org.eclipse.paho.mqttv5.client.MqttConnectionOptions;
import org.eclipse.paho.mqttv5.common.packet.MqttProperties;

class JavaDriver {
  private static final Gson GSON = new Gson();

  /** A command from the test, as written by driver_test.go. */
  static class Command {
    int id;
    String op;
    String c;
    String host;
    int port;
    int version;
    String clientId;
    boolean clean;
    long expiry;
    boolean reconnect;
    String filter;
    String topic;
    String payload;
    int qos;
    boolean retain;
    Command will; // uses only topic, payload, qos and retain
    long willDelay;

    byte[] bytes() {
      return payload == null ? new byte[0] : Base64.getDecoder().decode(payload);
    }
  }

  /** A client of one library. Each method returns once the broker has responded. */
  abstract static class Client {
    final String name;

    Client(Command cmd) {
      name = cmd.c;
    }

    /** Returns the Session Present flag. */
    abstract boolean connect(Command cmd) throws Exception;

    /** Returns the SUBACK reason code. */
    abstract int subscribe(String filter, int qos) throws Exception;

    abstract void publish(Command cmd) throws Exception;

    abstract void disconnect() throws Exception;

    /** Ends the connection without DISCONNECT. */
    abstract void drop() throws Exception;

    void received(String topic, byte[] payload, int qos, boolean retain) {
      emit("event", "message", "c", name, "topic", topic, "payload", Base64.getEncoder().encodeToString(payload), "qos", qos, "retain", retain);
    }
  }

  static class Paho3 extends Client implements MqttCallback {
    private org.eclipse.paho.client.mqttv3.MqttAsyncClient client;

    Paho3(Command cmd) {
      super(cmd);
    }

    @Override
    boolean connect(Command cmd) throws Exception {
      client = new org.eclipse.paho.client.mqttv3.MqttAsyncClient("tcp://" + cmd.host + ":" + cmd.port, cmd.clientId, new MemoryPersistence());
      client.setCallback(this);
      MqttConnectOptions options = new MqttConnectOptions();
      options.setMqttVersion(cmd.version);
      options.setCleanSession(cmd.clean);
      options.setAutomaticReconnect(cmd.reconnect);
      if (cmd.will != null) {
        options.setWill(cmd.will.topic, cmd.will.bytes(), cmd.will.qos, cmd.will.retain);
      }
      var token = client.connect(options);
      token.waitForCompletion();
      return token.getSessionPresent();
    }

    @Override
    int subscribe(String filter, int qos) throws Exception {
      var token = client.subscribe(filter, qos);
      token.waitForCompletion();
      return token.getGrantedQos()[0];
    }

    @Override
    void publish(Command cmd) throws Exception {
      client.publish(cmd.topic, cmd.bytes(), cmd.qos, cmd.retain).waitForCompletion();
    }

    @Override
    void disconnect() throws Exception {
      client.disconnect().waitForCompletion();
      client.close();
    }

    @Override
    void drop() throws Exception {
      client.disconnectForcibly(0, 0, false);
    }

    @Override
    public void messageArrived(String topic, org.eclipse.paho.client.mqttv3.MqttMessage m) {
      received(topic, m.getPayload(), m.getQos(), m.isRetained());
    }

    @Override
    public void connectionLost(Throwable cause) {}

    @Override
    public void deliveryComplete(IMqttDeliveryToken token) {}
  }

  static class Paho5 extends Client implements org.eclipse.paho.mqttv5.client.MqttCallback {
    private org.eclipse.paho.mqttv5.client.MqttAsyncClient client;

    Paho5(Command cmd) {
      super(cmd);
    }

    @Override
    boolean connect(Command cmd) throws Exception {
      client = new org.eclipse.paho.mqttv5.client.MqttAsyncClient(
          "tcp://" + cmd.host + ":" + cmd.port, cmd.clientId, new org.eclipse.paho.mqttv5.client.persist.MemoryPersistence());
      client.setCallback(this);
      MqttConnectionOptions options = new MqttConnectionOptions();
      options.setCleanStart(cmd.clean);
      options.setSessionExpiryInterval(cmd.expiry);
      options.setAutomaticReconnect(cmd.reconnect);
      if (cmd.will != null) {
        options.setWill(cmd.will.topic, new org.eclipse.paho.mqttv5.common.MqttMessage(cmd.will.bytes(), cmd.will.qos, cmd.will.retain, null));
        MqttProperties properties = new MqttProperties();
        properties.setWillDelayInterval(cmd.willDelay);
        options.setWillMessageProperties(properties);
      }
      var token = client.connect(options);
      token.waitForCompletion();
      return token.getSessionPresent();
    }

    @Override
    int subscribe(String filter, int qos) throws Exception {
      var token = client.subscribe(filter, qos);
      token.waitForCompletion();
      return token.getReasonCodes()[0];
    }

    @Override
    void publish(Command cmd) throws Exception {
      client.publish(cmd.topic, cmd.bytes(), cmd.qos, cmd.retain).waitForCompletion();
    }

    @Override
    void disconnect() throws Exception {
      client.disconnect().waitForCompletion();
      client.close();
    }

    @Override
    void drop() throws Exception {
      client.disconnectForcibly(0, 0, false);
    }

    @Override
    public void messageArrived(String topic, org.eclipse.paho.mqttv5.common.MqttMessage m) {
      received(topic, m.getPayload(), m.getQos(), m.isRetained());
    }

    @Override
    public void disconnected(org.eclipse.paho.mqttv5.client.MqttDisconnectResponse response) {}

    @Override
    public void mqttErrorOccurred(org.eclipse.paho.mqttv5.common.MqttException e) {}

    @Override
    public void deliveryComplete(org.eclipse.paho.mqttv5.client.IMqttToken token) {}

    @Override
    public void connectComplete(boolean reconnect, String uri) {}

    @Override
    public void authPacketArrived(int code, MqttProperties properties) {}
  }

  private static MqttClientBuilder hivemq(Command cmd) {
    MqttClientBuilder b = MqttClient.builder().identifier(cmd.clientId).serverHost(cmd.host).serverPort(cmd.port);
    return cmd.reconnect ? b.automaticReconnectWithDefaultConfig() : b;
  }

  static class Hivemq3 extends Client {
    private Mqtt3AsyncClient client;

    Hivemq3(Command cmd) {
      super(cmd);
    }

    @Override
    boolean connect(Command cmd) throws Exception {
      client = hivemq(cmd).useMqttVersion3().buildAsync();
      client.publishes(MqttGlobalPublishFilter.ALL,
          m -> received(m.getTopic().toString(), m.getPayloadAsBytes(), m.getQos().getCode(), m.isRetain()));
      var connect = client.connectWith().cleanSession(cmd.clean);
      if (cmd.will != null) {
        connect = connect.willPublish(message(cmd.will));
      }
      return connect.send().get().isSessionPresent();
    }

    private static Mqtt3Publish message(Command m) {
      return Mqtt3Publish.builder().topic(m.topic).payload(m.bytes()).qos(MqttQos.fromCode(m.qos)).retain(m.retain).build();
    }

    @Override
    int subscribe(String filter, int qos) throws Exception {
      return client.subscribeWith().topicFilter(filter).qos(MqttQos.fromCode(qos)).send().get().getReturnCodes().get(0).getCode();
    }

    @Override
    void publish(Command cmd) throws Exception {
      client.publish(message(cmd)).get();
    }

    @Override
    void disconnect() throws Exception {
      client.disconnect().get();
    }

    @Override
    void drop() throws Exception {
      close(client.getConfig().getConnectionConfig().orElseThrow());
    }
  }

  static class Hivemq5 extends Client {
    private Mqtt5AsyncClient client;

    Hivemq5(Command cmd) {
      super(cmd);
    }

    @Override
    boolean connect(Command cmd) throws Exception {
      client = hivemq(cmd).useMqttVersion5().buildAsync();
      client.publishes(MqttGlobalPublishFilter.ALL,
          m -> received(m.getTopic().toString(), m.getPayloadAsBytes(), m.getQos().getCode(), m.isRetain()));
      var connect = client.connectWith().cleanStart(cmd.clean).sessionExpiryInterval(cmd.expiry);
      if (cmd.will != null) {
        connect = connect.willPublish(message(cmd.will).asWill().extendAsWill().delayInterval(cmd.willDelay).build());
      }
      return connect.send().get().isSessionPresent();
    }

    private static Mqtt5Publish message(Command m) {
      return Mqtt5Publish.builder().topic(m.topic).payload(m.bytes()).qos(MqttQos.fromCode(m.qos)).retain(m.retain).build();
    }

    @Override
    int subscribe(String filter, int qos) throws Exception {
      return client.subscribeWith().topicFilter(filter).qos(MqttQos.fromCode(qos)).send().get().getReasonCodes().get(0).getCode();
    }

    @Override
    void publish(Command cmd) throws Exception {
      var error = client.publish(message(cmd)).get().getError();
      if (error.isPresent()) {
        throw new IllegalStateException(error.get());
      }
    }

    @Override
    void disconnect() throws Exception {
      client.disconnect().get();
    }

    @Override
    void drop() throws Exception {
      close(client.getConfig().getConnectionConfig().orElseThrow());
    }
  }

  /** Closes the socket, because HiveMQ's client has no public way to skip the DISCONNECT. */
  private static void close(Object connection) throws Exception {
    ((MqttClientConnectionConfig) connection).getChannel().close().get();
  }

  private static Client open(String library, Command cmd) {
    switch (library) {
      case "paho3":
        return new Paho3(cmd);
      case "paho5":
        return new Paho5(cmd);
      default:
        return cmd.version == 5 ? new Hivemq5(cmd) : new Hivemq3(cmd);
    }
  }

  /** Writes one line of JSON. The arguments are alternating keys and values. */
  private static void emit(Object... fields) {
    Map<String, Object> line = new LinkedHashMap<>();
    for (int i = 0; i < fields.length; i += 2) {
      line.put((String) fields[i], fields[i + 1]);
    }
    synchronized (GSON) {
      System.out.println(GSON.toJson(line));
    }
  }

  private static void reply(Command cmd, boolean present, int code) {
    emit("re", cmd.id, "present", present, "codes", new int[] {code});
  }

  private static void execute(Client client, Command cmd) {
    try {
      switch (cmd.op) {
        case "connect":
          reply(cmd, client.connect(cmd), 0);
          return;
        case "subscribe":
          reply(cmd, false, client.subscribe(cmd.filter, cmd.qos));
          return;
        case "publish":
          client.publish(cmd);
          break;
        case "disconnect":
          client.disconnect();
          break;
        case "drop":
          client.drop();
          break;
        default:
          throw new IllegalArgumentException(cmd.op);
      }
      reply(cmd, false, 0);
    } catch (Exception e) { // the test decides what a failed command means
      emit("re", cmd.id, "error", e.toString());
    }
  }

  public static void main(String[] args) throws Exception {
    Map<String, Client> clients = new ConcurrentHashMap<>();
    // Run commands concurrently, so that one client waiting for the broker does not block others.
    ExecutorService threads = Executors.newCachedThreadPool();
    BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
    for (String line = in.readLine(); line != null; line = in.readLine()) {
      Command cmd = GSON.fromJson(line, Command.class);
      Client client = clients.computeIfAbsent(cmd.c, c -> open(args[0], cmd));
      threads.execute(() -> execute(client, cmd));
    }
    System.exit(0); // exit even if the libraries still have threads running
  }
}
