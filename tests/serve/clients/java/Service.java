import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.Watch;
import io.etcd.jetcd.common.exception.CompactedException;
import io.etcd.jetcd.common.exception.ErrorCode;
import io.etcd.jetcd.common.exception.EtcdException;
import io.etcd.jetcd.lease.LeaseKeepAliveResponse;
import io.etcd.jetcd.options.WatchOption;
import io.etcd.jetcd.watch.WatchResponse;
import io.grpc.stub.StreamObserver;
import java.io.File;
import java.time.LocalTime;
import java.util.Arrays;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;

/**
 * Uses jetcd as a long-running program does: it writes, watches and has a lease.
 *
 * <p>Its arguments are CA KEY CERTIFICATE ENDPOINT... It prints a line for each success and each
 * trouble, which tests/serve/applications.py counts.
 */
final class Service {
    private static final ByteSequence KEY = ByteSequence.from("/java".getBytes());
    private static final int LEASE_SECONDS = 30;
    private static final int TIMEOUT_SECONDS = 5;
    private static final int PAUSE_MS = 100;

    private final Client client;
    /** Whether the watch can go on after {@code revision}, without a fresh list. */
    private volatile boolean canResume;
    private volatile long revision;

    private interface Work {
        void run() throws Exception;
    }

    private Service(Client client) {
        this.client = client;
    }

    public static void main(String[] arguments) throws Exception {
        var authority = new File(arguments[0]);
        var key = new File(arguments[1]);
        var certificate = new File(arguments[2]);
        var service = new Service(Client.builder()
            .endpoints(Arrays.copyOfRange(arguments, 3, arguments.length))
            .sslContext(tls -> tls.trustManager(authority).keyManager(certificate, key))
            .build());
        repeat(service::write);
        repeat(service::watch);
        repeat(service::holdLease);
    }

    private static void repeat(Work work) {
        Runnable once = () -> {
            try {
                work.run();
            } catch (Exception error) {
                log("[errors] " + error);
            }
        };
        Executors.newSingleThreadScheduledExecutor()
            .scheduleWithFixedDelay(once, 0, PAUSE_MS, TimeUnit.MILLISECONDS);
    }

    private static void log(String line) {
        System.out.println(LocalTime.now() + " " + line);
    }

    private static <T> T answer(Future<T> call) throws Exception {
        return call.get(TIMEOUT_SECONDS, TimeUnit.SECONDS);
    }

    private void write() throws Exception {
        answer(client.getKVClient().put(KEY, ByteSequence.EMPTY));
        log("[writes]");
    }

    /** Returns when the library gives the watch up. */
    private void watch() throws Exception {
        if (!canResume) {
            revision = answer(client.getKVClient().get(KEY)).getHeader().getRevision();
            canResume = true;
            log("[fresh lists]");
        }
        var closed = new CountDownLatch(1);
        var options = WatchOption.builder().withRevision(revision + 1).withRequireLeader(true);
        var listener = Watch.listener(this::onEvents, this::onWatchError, closed::countDown);
        var watcher = client.getWatchClient().watch(KEY, options.build(), listener);
        closed.await();
        watcher.close();
        log("[closed watches]");
    }

    private void onEvents(WatchResponse response) {
        for (var event : response.getEvents()) {
            revision = event.getKeyValue().getModRevision();
            log("[events]");
        }
    }

    private void onWatchError(Throwable error) {
        log("the watch is interrupted: " + error);
        if (error instanceof CompactedException) {
            canResume = false;
        }
    }

    /** Returns when the library gives the lease up. */
    private void holdLease() throws Exception {
        long lease = answer(client.getLeaseClient().grant(LEASE_SECONDS)).getID();
        var lost = new CountDownLatch(1);
        client.getLeaseClient().keepAlive(lease, new StreamObserver<LeaseKeepAliveResponse>() {
            @Override
            public void onNext(LeaseKeepAliveResponse response) {
                log("[renewals]");
            }

            @Override
            public void onError(Throwable error) {
                log("the renewals are interrupted: " + error);
                if (error instanceof EtcdException e && e.getErrorCode() == ErrorCode.NOT_FOUND) {
                    lost.countDown();
                }
            }

            @Override
            public void onCompleted() {
                lost.countDown();
            }
        });
        lost.await();
        log("[lost leases]");
    }
}
