//! The current trace context of a thread, which child spans and log lines use.

use std::cell::Cell;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll};

use crate::trace::TraceContext;

thread_local! {
    static CURRENT: Cell<Option<TraceContext>> = const { Cell::new(None) };
}

/// Returns the context of the span that this thread is working on.
#[inline]
pub fn current() -> Option<TraceContext> {
    CURRENT.get()
}

/// Makes `context` current until the guard is dropped. `None` has no effect.
#[inline]
pub fn enter(context: Option<TraceContext>) -> Option<Entered> {
    context.map(|context| Entered { outer: CURRENT.replace(Some(context)), thread: PhantomData })
}

/// Restores the outer context when it is dropped. It isn't `Send`, so a task can't hold it across an `await`.
#[must_use = "the context is current only while the guard exists"]
pub struct Entered {
    outer: Option<TraceContext>,
    thread: PhantomData<*const ()>,
}

impl Drop for Entered {
    fn drop(&mut self) {
        CURRENT.set(self.outer);
    }
}

/// Makes `context` current whenever `future` is polled. Tasks that the future spawns don't inherit it.
pub fn scoped<F: Future>(context: Option<TraceContext>, future: F) -> Scoped<F> {
    Scoped { context, future }
}

pin_project_lite::pin_project! {
    /// The future that [`scoped`] returns.
    pub struct Scoped<F> {
        context: Option<TraceContext>,
        #[pin]
        future: F,
    }
}

impl<F: Future> Future for Scoped<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<F::Output> {
        let this = self.project();
        let _entered = enter(*this.context);
        this.future.poll(task)
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::pin::pin;
    use std::task::Waker;

    use super::*;

    #[test]
    fn context_is_current_only_during_a_poll() {
        let [outer, inner] = [1, 2].map(|id| {
            TraceContext::parse(format!("00-{id:032x}-{id:016x}-01").as_bytes()).unwrap()
        });
        let entered = enter(Some(outer));
        let future = poll_fn(|_| {
            assert_eq!(current(), Some(inner));
            Poll::<()>::Pending
        });
        let mut task = Context::from_waker(Waker::noop());
        assert!(pin!(scoped(Some(inner), future)).poll(&mut task).is_pending());
        assert_eq!(current(), Some(outer));
        drop(entered);
        assert_eq!(current(), None);
    }
}
