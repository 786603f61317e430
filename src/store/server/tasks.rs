//! Tasks and locks. The compiler copies much of tokio for each type of task, so most tasks are
//! boxed and share one copy.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::task::ready;

pub use laconic_util::lock::locked;
use tokio::runtime::Runtime;
use tokio::sync::{Semaphore, oneshot};
use tokio::task::{JoinHandle, yield_now};

/// Looking at this many keys or watchers is quicker than handing them to another thread.
pub const FEW_ITEMS: usize = 1_000;

pub type BoxFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// Runs `task` on the current runtime.
pub fn spawn(task: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
    tokio::spawn(Box::pin(task) as BoxFuture<()>)
}

/// Runs `task` on `runtime`.
pub fn spawn_on(runtime: &Runtime, task: impl Future<Output = ()> + Send + 'static) {
    let _entered = runtime.enter();
    spawn(task);
}

/// Runs `future`. Whenever it is woken, the other tasks that are ready run first. tokio would run
/// it next, after each task that wakes it.
pub async fn with_low_priority<F: Future>(future: F) -> F::Output {
    let mut future = pin!(future);
    let mut has_waited = false;
    poll_fn(|context| {
        has_waited = !has_waited;
        if has_waited {
            // The first poll of `yield_now` only asks for a wake-up after the others.
            ready!(pin!(yield_now()).poll(context));
        }
        future.as_mut().poll(context)
    })
    .await
}

/// Runs `work` on a thread that may block, and does not wait for it.
pub fn in_background(work: impl FnOnce() + Send + 'static) {
    tokio::task::spawn_blocking(Box::new(work) as Box<dyn FnOnce() + Send>);
}

/// Runs `work` on a thread that may block. `None` means that the runtime has stopped before `work`
/// began.
pub async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    let (done, result) = oneshot::channel();
    in_background(move || {
        // This fails if the caller has stopped waiting.
        let _ = done.send(work());
    });
    result.await.ok()
}

/// Runs `work`, which may take long, in the current task. Another thread serves the other clients
/// meanwhile. Only a task of the clients' runtime may call this.
pub async fn block_in_place<T>(work: impl FnOnce() -> T) -> T {
    static THREADS: Semaphore = Semaphore::const_new(8);
    let _permit = THREADS.acquire().await;
    tokio::task::block_in_place(work)
}

/// Does what [`block_in_place`] does, for `work` that may wait for the disk. It has threads of its
/// own, so that a slow disk delays no check of permissions.
pub async fn block_in_place_for_disk<T>(work: impl FnOnce() -> T) -> T {
    static THREADS: Semaphore = Semaphore::const_new(16);
    let _permit = THREADS.acquire().await;
    tokio::task::block_in_place(work)
}

/// Runs `work`, which looks at this many `items`: at once if they are few, and else
/// [`block_in_place`].
pub async fn block_in_place_if_many<T>(items: usize, work: impl FnOnce() -> T) -> T {
    if items <= FEW_ITEMS { work() } else { Box::pin(block_in_place(work)).await }
}
