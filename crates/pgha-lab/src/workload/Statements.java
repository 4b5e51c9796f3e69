import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.util.Properties;

/** {@code Statements URL open|new}: runs each line of its input, and answers with a line. It reconnects after an error. */
public final class Statements {
    public static void main(String[] arguments) throws Exception {
        Properties login = new Properties();
        login.setProperty("password", System.getenv("PGPASSWORD"));
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        Connection connection = null;
        for (String line; (line = input.readLine()) != null; ) {
            boolean keeps = arguments[1].equals("open");
            try {
                connection = connection == null ? DriverManager.getConnection(arguments[0], login) : connection;
                connection.createStatement().execute(line);
                System.out.println("done");
            } catch (SQLException error) {
                System.out.println("error: " + error.getMessage().replace('\n', ' '));
                keeps = false;
            }
            if (!keeps && connection != null) {
                connection.close();
                connection = null;
            }
        }
    }
}
