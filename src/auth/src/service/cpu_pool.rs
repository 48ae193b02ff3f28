//! Runs CPU-bound work, such as signing, off the request threads and on at most one thread per core.
//!
//! A thread runs until the queue is empty, because waking a thread costs as much as a signature.
//! Each thread has a cache that is shared by consecutive tasks and dropped when the queue is empty.

use std::any::Any;
use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::oneshot;

use super::Error;

type Work<Cache> = Box<dyn FnOnce(&mut Cache) + Send>;

/// Holds one value of any type, so that the users of a shared pool needn't know what the others cache.
#[derive(Default)]
pub struct ThreadCache(Option<Box<dyn Any>>);

impl ThreadCache {
    /// Returns the cached value. A value of another type is replaced with the default.
    pub fn get<T: Any + Default>(&mut self) -> &mut T {
        self.0.take_if(|value| !value.is::<T>());
        let value = self.0.get_or_insert_with(|| Box::new(T::default()));
        value.downcast_mut().expect("a value of another type was removed")
    }
}

/// A thread pool and its queue, which holds at most one task per in-flight request. Cheap to clone.
pub struct CpuPool<Cache = ThreadCache> {
    state: Arc<Mutex<State<Cache>>>,
    threads_max: usize,
}

#[derive(Default)]
struct State<Cache> {
    waiting: VecDeque<Work<Cache>>,
    threads: usize,
}

impl<Cache> Clone for CpuPool<Cache> {
    fn clone(&self) -> Self {
        Self { state: self.state.clone(), threads_max: self.threads_max }
    }
}

impl<Cache: Default> Default for CpuPool<Cache> {
    fn default() -> Self {
        let threads_max = std::thread::available_parallelism().map_or(1, usize::from);
        Self { state: Arc::default(), threads_max }
    }
}

impl<Cache: Default + 'static> CpuPool<Cache> {
    /// Queues `work` and returns its result. The work must not wait for other queued work.
    ///
    /// # Errors
    /// The error that `work` returns, or an internal error if it panicked.
    pub async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Cache) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let (sender, done) = oneshot::channel();
        let needs_thread = {
            let mut state = self.lock();
            // The caller may have been canceled in the meantime.
            state.waiting.push_back(Box::new(move |cache| drop(sender.send(work(cache)))));
            let needs_thread = state.threads < self.threads_max;
            state.threads += usize::from(needs_thread);
            needs_thread
        };
        if needs_thread {
            let threads = self.clone();
            tokio::task::spawn_blocking(move || threads.work());
        }
        done.await.map_err(|_| Error::internal("a signing thread panicked"))?
    }

    /// Runs queued work until the queue is empty.
    fn work(&self) {
        let mut cache = Cache::default();
        loop {
            let next = {
                let mut state = self.lock();
                let next = state.waiting.pop_front();
                state.threads -= usize::from(next.is_none());
                next
            };
            let Some(work) = next else { return };
            // A panic drops the result channel, which the caller sees as an error.
            if catch_unwind(AssertUnwindSafe(|| work(&mut cache))).is_err() {
                cache = Cache::default();
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, State<Cache>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use futures_util::future::join_all;

    use super::*;

    #[test]
    fn cached_value_lasts_until_another_type_is_requested() {
        let mut cache = ThreadCache::default();
        *cache.get::<u32>() = 7;
        assert_eq!(*cache.get::<u32>(), 7);
        assert_eq!(*cache.get::<u8>(), 0);
        assert_eq!(*cache.get::<u32>(), 0);
    }

    #[tokio::test]
    async fn all_tasks_complete_within_the_thread_limit_even_after_a_panic() {
        let threads = CpuPool::<()> { threads_max: 2, ..CpuPool::default() };
        let now = Arc::new(AtomicUsize::new(0));
        let peak = Arc::new(AtomicUsize::new(0));
        let panics = threads.run::<()>(|()| panic!("injected panic"));
        assert_eq!(panics.await.unwrap_err().code, Error::internal("").code);
        // Each task waits for a second one to run concurrently, so a single thread would deadlock.
        let pair = Arc::new(Barrier::new(2));
        let work = (0..50).map(|number| {
            let now = now.clone();
            let peak = peak.clone();
            let pair = pair.clone();
            threads.run(move |()| {
                peak.fetch_max(now.fetch_add(1, Ordering::SeqCst) + 1, Ordering::SeqCst);
                pair.wait();
                now.fetch_sub(1, Ordering::SeqCst);
                Ok(number)
            })
        });
        let done: Vec<_> = join_all(work).await.into_iter().map(Result::unwrap).collect();
        assert_eq!(done, (0..50).collect::<Vec<_>>());
        assert_eq!(peak.load(Ordering::SeqCst), 2);
        // A thread exits only after sending its last result.
        while threads.lock().threads > 0 {
            tokio::task::yield_now().await;
        }
        assert!(threads.lock().waiting.is_empty());
    }

    #[tokio::test]
    async fn thread_cache_is_shared_by_consecutive_tasks_and_cleared_after_a_panic() {
        let threads = CpuPool::<u32> { threads_max: 1, ..CpuPool::default() };
        let first_runs = Arc::new(Barrier::new(2));
        let rest_waits = Arc::new(Barrier::new(2));
        let runs = first_runs.clone();
        let waits = rest_waits.clone();
        let first = threads.run(move |cache| {
            runs.wait();
            waits.wait();
            *cache += 1;
            Ok(*cache)
        });
        let next = |panics: bool| {
            threads.run(move |cache| {
                *cache += 1;
                assert!(!panics, "injected panic");
                Ok(*cache)
            })
        };
        let rest = async {
            // The only thread is busy, so all of these tasks are queued.
            first_runs.wait();
            let waiting = async {
                while threads.lock().waiting.len() < 3 {
                    tokio::task::yield_now().await;
                }
                rest_waits.wait();
            };
            tokio::join!(next(false), next(true), next(false), waiting)
        };
        let (first, (second, panicked, third, ())) = tokio::join!(first, rest);
        assert_eq!((first.unwrap(), second.unwrap(), third.unwrap()), (1, 2, 1));
        assert!(panicked.is_err());
    }
}
