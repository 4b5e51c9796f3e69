import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.PreparedStatement;

/** {@code Writer URL}: commits rows until standard input has a byte, then prints their number. It never retries. */
public final class Writer {
    public static void main(String[] arguments) throws Exception {
        long rows = 0;
        try (Connection lasting = DriverManager.getConnection(arguments[0])) {
            lasting.setAutoCommit(false);
            // From its fifth execution on, the driver uses a named prepared statement.
            PreparedStatement insert = lasting.prepareStatement("INSERT INTO events VALUES (?)");
            insert.setString(1, "jdbc");
            while (System.in.available() == 0) {
                rows += insert.executeUpdate();
                rows += insert.executeUpdate();
                lasting.commit();
                if (rows % 40 == 0) {
                    try (Connection fresh = DriverManager.getConnection(arguments[0])) {
                        fresh.createStatement().execute("SELECT 1");
                    }
                }
                Thread.sleep(50);
            }
        }
        System.out.println(rows);
    }
}
