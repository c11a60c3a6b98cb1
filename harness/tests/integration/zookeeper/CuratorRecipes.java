import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;

import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.FutureTask;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.atomic.DistributedAtomicLong;
import org.apache.curator.framework.recipes.barriers.*;
import org.apache.curator.framework.recipes.cache.*;
import org.apache.curator.framework.recipes.leader.*;
import org.apache.curator.framework.recipes.locks.*;
import org.apache.curator.framework.recipes.nodes.*;
import org.apache.curator.framework.recipes.queue.SimpleDistributedQueue;
import org.apache.curator.framework.recipes.shared.SharedCount;
import org.apache.curator.framework.recipes.watch.PersistentWatcher;
import org.apache.curator.retry.RetryNTimes;
import org.apache.curator.x.discovery.*;
import org.apache.zookeeper.CreateMode;

/** Apache Curator's recipes with their defaults, each between two sessions: java CuratorRecipes.java HOSTS */
public class CuratorRecipes {
    static final int PATIENCE_SECONDS = 60;
    static final byte[] DATA = {1};
    static CuratorFramework one;
    static CuratorFramework other;

    interface Recipe {
        void run(String path) throws Exception;
    }

    interface LockFactory {
        InterProcessLock create(CuratorFramework client, String path);
    }

    static void check(boolean holds, String what) {
        if (!holds) throw new AssertionError("it is not so that " + what);
    }

    static void until(String what, Callable<Boolean> condition) throws Exception {
        long deadline = System.nanoTime() + SECONDS.toNanos(PATIENCE_SECONDS);
        while (!condition.call()) {
            check(System.nanoTime() < deadline, what);
            Thread.sleep(20);
        }
    }

    static Recipe excludes(LockFactory first, LockFactory second) {
        return path -> {
            InterProcessLock held = first.create(one, path);
            InterProcessLock wanted = second.create(other, path);
            held.acquire();
            check(!wanted.acquire(200, MILLISECONDS), "the second waits");

            held.release();
            check(wanted.acquire(PATIENCE_SECONDS, SECONDS), "the second follows");
            wanted.release();
        };
    }

    static Recipe excludes(LockFactory lock) {
        return excludes(lock, lock);
    }

    static void sweptParents(String path) throws Exception {
        excludes(InterProcessMutex::new).run(path + "/a/b");
        until("the containers are swept", () -> one.checkExists().forPath(path) == null);
    }

    static void semaphore(String path) throws Exception {
        Lease lease = new InterProcessSemaphoreV2(one, path, 2).acquire();
        InterProcessSemaphoreV2 semaphore = new InterProcessSemaphoreV2(other, path, 2);
        semaphore.acquire();
        check(semaphore.acquire(200, MILLISECONDS) == null, "the third waits");

        lease.close();
        check(semaphore.acquire(PATIENCE_SECONDS, SECONDS) != null, "the third follows");
    }

    static void latch(String path) throws Exception {
        LeaderLatch first = new LeaderLatch(one, path);
        LeaderLatch second = new LeaderLatch(other, path);
        first.start();
        first.await();
        second.start();
        check(!second.await(200, MILLISECONDS), "only one leads");

        first.close();
        check(second.await(PATIENCE_SECONDS, SECONDS), "the second takes over");
    }

    static void selector(String path) throws Exception {
        CountDownLatch turns = new CountDownLatch(2);
        for (CuratorFramework client : List.of(one, other)) {
            new LeaderSelector(client, path, new LeaderSelectorListenerAdapter() {
                public void takeLeadership(CuratorFramework leader) {
                    turns.countDown();
                }
            }).start();
        }
        check(turns.await(PATIENCE_SECONDS, SECONDS), "both have led");
    }

    static void barrier(String path) throws Exception {
        DistributedBarrier barrier = new DistributedBarrier(one, path);
        barrier.setBarrier();
        check(!barrier.waitOnBarrier(200, MILLISECONDS), "the barrier holds");

        new DistributedBarrier(other, path).removeBarrier();
        check(barrier.waitOnBarrier(PATIENCE_SECONDS, SECONDS), "the barrier opens");
    }

    static boolean passes(CuratorFramework client, String path) throws Exception {
        DistributedDoubleBarrier barrier = new DistributedDoubleBarrier(client, path, 2);
        return barrier.enter(PATIENCE_SECONDS, SECONDS) && barrier.leave(PATIENCE_SECONDS, SECONDS);
    }

    static void doubleBarrier(String path) throws Exception {
        FutureTask<Boolean> first = new FutureTask<>(() -> passes(one, path));
        new Thread(first).start();
        check(passes(other, path) && first.get(), "both pass");
    }

    static void sharedCount(String path) throws Exception {
        SharedCount writer = new SharedCount(one, path, 0);
        SharedCount reader = new SharedCount(other, path, 0);
        writer.start();
        reader.start();
        writer.setCount(7);
        until("the count arrives", () -> reader.getCount() == 7);
    }

    static void atomicLong(String path) throws Exception {
        new DistributedAtomicLong(one, path, new RetryNTimes(50, 20)).add(2L);
        check(new DistributedAtomicLong(other, path, new RetryNTimes(50, 20)).add(3L).postValue() == 5, "both count");
    }

    static void persistentNode(String path) throws Exception {
        PersistentNode node = new PersistentNode(one, CreateMode.EPHEMERAL, false, path, DATA);
        node.start();
        node.waitForInitialCreate(PATIENCE_SECONDS, SECONDS);
        one.delete().forPath(path);
        until("the node is back", () -> one.checkExists().forPath(path) != null);
    }

    static void ttlNode(String path) throws Exception {
        PersistentTtlNode node = new PersistentTtlNode(one, path, 1000, DATA);
        node.start();
        until("the node is touched", () -> other.checkExists().forPath(path + "/touch") != null);
        node.close();
        until("the node expires", () -> other.checkExists().forPath(path) == null);
    }

    static void group(String path) throws Exception {
        GroupMember first = new GroupMember(one, path, "first");
        GroupMember second = new GroupMember(other, path, "second");
        first.start();
        second.start();
        until("both are members", () -> first.getCurrentMembers().size() == 2);

        second.close();
        until("one has left", () -> first.getCurrentMembers().size() == 1);
    }

    @SuppressWarnings("deprecation")
    static void caches(String path) throws Exception {
        CuratorCache cache = CuratorCache.build(one, path);
        TreeCache tree = new TreeCache(one, path);
        PathChildrenCache children = new PathChildrenCache(one, path, true);
        NodeCache node = new NodeCache(one, path + "/a");
        cache.start();
        tree.start();
        children.start();
        node.start();

        other.create().creatingParentsIfNeeded().forPath(path + "/a/b", DATA);
        until("the subtree arrives", () -> cache.get(path + "/a/b").isPresent());
        until("the tree arrives", () -> tree.getCurrentData(path + "/a/b") != null);
        until("the child arrives", () -> children.getCurrentData().size() == 1);
        until("the node arrives", () -> node.getCurrentData() != null);
    }

    static void watcher(String path) throws Exception {
        Set<String> changed = ConcurrentHashMap.newKeySet();
        CountDownLatch armed = new CountDownLatch(1);
        PersistentWatcher watcher = new PersistentWatcher(one, path, true);
        watcher.getListenable().addListener(event -> changed.add(String.valueOf(event.getPath())));
        watcher.getResetListenable().addListener(armed::countDown);
        watcher.start();
        armed.await();

        other.create().creatingParentsIfNeeded().forPath(path + "/a/b");
        until("all events arrive", () -> changed.containsAll(List.of(path, path + "/a", path + "/a/b")));
    }

    static void queue(String path) throws Exception {
        new SimpleDistributedQueue(one, path).offer(DATA);
        check(new SimpleDistributedQueue(other, path).take()[0] == DATA[0], "the element arrives");
    }

    static ServiceDiscovery<Void> discovery(CuratorFramework client, String path) throws Exception {
        ServiceDiscovery<Void> discovery = ServiceDiscoveryBuilder.builder(Void.class).client(client).basePath(path).build();
        discovery.start();
        return discovery;
    }

    static void services(String path) throws Exception {
        discovery(one, path).registerService(ServiceInstance.<Void>builder().name("web").port(80).build());
        ServiceDiscovery<Void> finder = discovery(other, path);
        until("the service is found", () -> finder.queryForInstances("web").size() == 1);
    }

    static void configuration(String path) throws Exception {
        check(new String(one.getConfig().forEnsemble()).contains("server.3="), "the members are listed");
    }

    static CuratorFramework connect(String hosts) throws Exception {
        CuratorFramework client = CuratorFrameworkFactory.newClient(hosts, new RetryNTimes(20, 200));
        client.start();
        check(client.blockUntilConnected(PATIENCE_SECONDS, SECONDS), "a server answers");
        return client;
    }

    static Map<String, Recipe> recipes() {
        Map<String, Recipe> recipes = new TreeMap<>();
        recipes.put("mutex", excludes(InterProcessMutex::new));
        recipes.put("semaphore-mutex", excludes(InterProcessSemaphoreMutex::new));
        recipes.put("multi-lock", excludes((client, path) -> new InterProcessMultiLock(client, List.of(path + "/a", path + "/b"))));
        recipes.put("read-write-lock", excludes(
            (client, path) -> new InterProcessReadWriteLock(client, path).readLock(),
            (client, path) -> new InterProcessReadWriteLock(client, path).writeLock()));
        recipes.put("swept-parents", CuratorRecipes::sweptParents);
        recipes.put("semaphore", CuratorRecipes::semaphore);
        recipes.put("latch", CuratorRecipes::latch);
        recipes.put("selector", CuratorRecipes::selector);
        recipes.put("barrier", CuratorRecipes::barrier);
        recipes.put("double-barrier", CuratorRecipes::doubleBarrier);
        recipes.put("shared-count", CuratorRecipes::sharedCount);
        recipes.put("atomic-long", CuratorRecipes::atomicLong);
        recipes.put("persistent-node", CuratorRecipes::persistentNode);
        recipes.put("ttl-node", CuratorRecipes::ttlNode);
        recipes.put("group", CuratorRecipes::group);
        recipes.put("caches", CuratorRecipes::caches);
        recipes.put("watcher", CuratorRecipes::watcher);
        recipes.put("queue", CuratorRecipes::queue);
        recipes.put("services", CuratorRecipes::services);
        recipes.put("configuration", CuratorRecipes::configuration);
        return recipes;
    }

    public static void main(String[] arguments) throws Exception {
        one = connect(arguments[0]);
        other = connect(arguments[0]);

        int failures = 0;
        for (Map.Entry<String, Recipe> recipe : recipes().entrySet()) {
            try {
                recipe.getValue().run("/" + recipe.getKey());
                System.out.println("passed: " + recipe.getKey());
            } catch (Exception | AssertionError error) {
                System.out.println("failed: " + recipe.getKey() + ": " + error);
                failures++;
            }
        }

        // Recipes that are still open have threads of their own.
        System.exit(failures == 0 ? 0 : 1);
    }
}
