import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.options.WatchOption;
import java.util.Arrays;
import java.util.concurrent.CompletableFuture;

/**
 * Compacts, and at once watches from a revision that the compaction has dropped.
 *
 * <p>Its arguments are TRIALS ENDPOINT... It prints what each watcher gets first. jetcd sends each
 * call to the next member, so the watch never goes to the member that has answered the compaction.
 */
final class WatchCompacted {
    private static final ByteSequence KEY = ByteSequence.from("key".getBytes());

    public static void main(String[] arguments) throws Exception {
        var endpoints = Arrays.copyOfRange(arguments, 1, arguments.length);
        try (var client = Client.builder().endpoints(endpoints).build()) {
            for (int trial = 0; trial < Integer.parseInt(arguments[0]); trial++) {
                System.out.println("got " + compactAndWatch(client));
            }
        }
    }

    /** Makes four calls, so each trial begins at another one of three members. */
    private static String compactAndWatch(Client client) throws Exception {
        var keys = client.getKVClient();
        long dropped = keys.put(KEY, KEY).get().getHeader().getRevision();
        long kept = keys.put(KEY, KEY).get().getHeader().getRevision();
        keys.compact(kept).get();

        var first = new CompletableFuture<String>();
        var watcher = client.getWatchClient().watch(
            KEY,
            WatchOption.builder().withRevision(dropped).build(),
            response -> first.complete("events"),
            error -> first.complete(error.getClass().getSimpleName()));
        try (watcher) {
            return first.get();
        }
    }
}
