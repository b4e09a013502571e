// An app on Paho for Java. See ../matrix_app_test.go. Paho reconnects only with the argument
// "reconnect". Otherwise the app exits when it loses its connection.

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Arrays;
import java.util.logging.LogManager;

public abstract class PahoJava {
    static final String URL = "tcp://127.0.0.1:" + System.getenv("PORT");
    static final String CLIENT_ID = System.getenv("CLIENT_ID");
    static final String STATUS_TOPIC = System.getenv("STATUS_TOPIC");
    static final boolean PERSISTENT = !System.getenv("PERSISTENT").isEmpty();
    static final int QOS = Integer.parseInt(System.getenv("QOS"));
    static final byte[] OFFLINE = "offline".getBytes(UTF_8);

    static boolean reconnects;

    abstract void connect() throws Exception;

    abstract void publish(String topic, int qos, byte[] payload, boolean retain) throws Exception;

    abstract void subscribe(String filter) throws Exception;

    public static void main(String[] args) throws Exception {
        LogManager.getLogManager().reset(); // the library for MQTT 5 logs every PUBCOMP
        reconnects = Arrays.asList(args).contains("reconnect");
        PahoJava app = System.getenv("VERSION").equals("5") ? new PahoJava5() : new PahoJava3();
        attempt(app::connect);

        var in = new BufferedReader(new InputStreamReader(System.in, UTF_8));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            String[] words = line.split(" ");
            if (words[0].equals("publish")) {
                attempt(() -> app.publish(words[1], Integer.parseInt(words[2]), words[3].getBytes(UTF_8), false));
            } else {
                attempt(() -> app.subscribe(words[1]));
            }
        }
        System.exit(0);
    }

    void onConnect() {
        System.out.println("connected");
        attempt(() -> publish(STATUS_TOPIC, 1, "online".getBytes(UTF_8), true));
        for (String filter : System.getenv("FILTERS").split(",")) {
            attempt(() -> subscribe(filter));
        }
    }

    void onMessage(byte[] payload) {
        System.out.println("message " + new String(payload, UTF_8));
    }

    void onConnectionLost(Object cause) {
        System.out.println("error " + cause);
        if (!reconnects) {
            System.exit(1);
        }
    }

    interface Call {
        void run() throws Exception;
    }

    static void attempt(Call call) {
        try {
            call.run();
        } catch (Exception e) {
            System.out.println("error " + e);
        }
    }
}
