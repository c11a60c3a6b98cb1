;;; Registers as symbolic links whose targets are the values, with a thread for each connection and one lock.
;;;
;;; A write makes a new link, renames it over the old one, and syncs the folder before it gives up the lock. A start syncs
;;; the folder, too. Collections of garbage are frequent, and each stops all threads by a signal.
(require :sb-bsd-sockets)
(require :sb-posix)
(use-package :sb-bsd-sockets)

(setf (bytes-consed-between-gcs) (* 512 1024))
(sb-posix:chdir (second *posix-argv*))
(defvar *folder* (sb-posix:open "." sb-posix:o-rdonly))
(defvar *turn* (sb-thread:make-mutex))
(sb-posix:fsync *folder*)

(defmacro if-missing (call otherwise)
  `(handler-case ,call
     (sb-posix:syscall-error (failure)
       (if (= (sb-posix:syscall-errno failure) sb-posix:enoent) ,otherwise (error failure)))))

(defun execute (key &optional new old)
  (let ((held (if-missing (sb-posix:readlink key) "null")))
    (when (and old (string/= old held))
      (return-from execute (list 409 "")))
    (when new
      (if-missing (sb-posix:unlink "new") nil)
      (sb-posix:symlink new "new")
      (sb-posix:rename "new" key)
      (handler-case (sb-posix:fsync *folder*)
        (error () (exit :code 1 :abort t))))
    (list 200 held)))

(defun split (text separator)
  (let ((at (position separator text)))
    (cons (subseq text 0 at) (and at (split (subseq text (1+ at)) separator)))))

(defun serve (client)
  (ignore-errors
   (loop with stream = (socket-make-stream client :input t :output t :buffering :full)
         with end = (format nil "~C~%" #\Return)
         for words = (rest (split (second (split (read-line stream) #\Space)) #\/))
         do (loop until (= (length (read-line stream)) 1))
            (destructuring-bind (status body)
                (sb-thread:with-mutex (*turn*) (or (ignore-errors (apply #'execute words)) (list 500 "")))
              (format stream "HTTP/1.1 ~D -~AContent-Length: ~D~A~A~A" status end (length body) end end body))
            (finish-output stream)))
  (socket-close client :abort t))

(let ((listener (make-instance 'inet-socket :type :stream :protocol :tcp)))
  (setf (sockopt-reuse-address listener) t)
  (socket-bind listener #(0 0 0 0) 8000)
  (socket-listen listener 128)
  (loop (let ((client (socket-accept listener)))
          (when client (sb-thread:make-thread #'serve :arguments (list client))))))
