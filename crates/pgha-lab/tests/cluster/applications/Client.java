import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.concurrent.TimeUnit;
import org.postgresql.PGConnection;
import org.postgresql.PGNotification;
import org.postgresql.replication.PGReplicationStream;

/** Scenarios with the JDBC driver: {@code Client SCENARIO URL}. An uncaught exception exits with status 1. */
public final class Client {
    public static void main(String[] arguments) throws Exception {
        String url = arguments[1];
        switch (arguments[0]) {
            case "query-timeout" -> queryTimeout(url);
            case "canceled-commit" -> canceledCommit(url);
            case "listen" -> listen(url);
            case "unconfirmed" -> consumeWithoutConfirming(url);
            default -> throw new IllegalArgumentException("unknown scenario " + arguments[0]);
        }
    }

    /** Several connections, since a cancel request can reach the right standby by chance. */
    private static void queryTimeout(String url) throws SQLException {
        for (int attempt = 0; attempt < 3; attempt++) {
            try (Connection connection = DriverManager.getConnection(url)) {
                Statement statement = connection.createStatement();
                statement.setQueryTimeout(1);
                try {
                    statement.execute("SELECT pg_sleep(7)");
                    System.out.println("not canceled");
                } catch (SQLException error) {
                    System.out.println(error.getSQLState() + " " + error.getMessage());
                }
            }
        }
    }

    /** With remote_apply, the commit waits for as long as the standbys' replay is paused. */
    private static void canceledCommit(String url) throws SQLException {
        try (Connection connection = DriverManager.getConnection(url)) {
            Statement statement = connection.createStatement();
            statement.execute("SET synchronous_commit = remote_apply");
            statement.setQueryTimeout(2);
            int rows = statement.executeUpdate("INSERT INTO canceled VALUES (1)");
            System.out.println(rows + " row, " + statement.getWarnings());
        }
    }

    private static void listen(String url) throws SQLException {
        try (Connection connection = DriverManager.getConnection(url)) {
            connection.createStatement().execute("LISTEN events");
            System.out.println("listening");
            while (true) {
                for (PGNotification notification : connection.unwrap(PGConnection.class).getNotifications(0)) {
                    System.out.println(notification.getParameter());
                }
            }
        }
    }

    /** Sends its status every second but confirms only the first message, like Debezium on a quiet table. */
    private static void consumeWithoutConfirming(String url) throws SQLException, InterruptedException {
        String replication = "&replication=database&assumeMinServerVersion=15&preferQueryMode=simple";
        try (Connection connection = DriverManager.getConnection(url + replication)) {
            PGReplicationStream stream = connection.unwrap(PGConnection.class).getReplicationAPI().replicationStream()
                    .logical().withSlotName("cdc").withStatusInterval(1, TimeUnit.SECONDS).start();
            System.out.println("streaming");
            stream.read();
            stream.setFlushedLSN(stream.getLastReceiveLSN());
            stream.forceUpdateStatus();
            System.out.println("confirmed");
            while (true) {
                if (stream.readPending() == null) {
                    Thread.sleep(10);
                }
            }
        }
    }
}
